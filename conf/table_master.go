package conf

// masterProperties are those of masters, and those by which masters are found.
func masterProperties() []Property {
	return append(append(masterAddresses(), masterState()...), masterSafety()...)
}

func masterAddresses() []Property {
	return []Property{
		{Name: "goosefs.master.hostname", Env: "GOOSEFS_MASTER_HOSTNAME", Default: "localhost",
			Meaning: "The host name of this master, as other processes reach it; for clients, the host of the only master. With several masters each sets its own name, as written in goosefs.master.embedded.journal.addresses."},
		{Name: "goosefs.master.rpc.port", Type: Port, Default: "9200", Meaning: "The port for calls of clients and workers."},
		{Name: "goosefs.master.web.port", Type: Port, Default: "9201", Scope: Master, Meaning: "The port where a master serves its console, metrics and health checks by HTTP. 0: it serves none."},
		{Name: "goosefs.master.rpc.addresses", Type: Addresses,
			Meaning: "All masters as host:port,host:port. Not set: the hosts of goosefs.master.embedded.journal.addresses with goosefs.master.rpc.port, or else goosefs.master.hostname."},
		{Name: "goosefs.master.bind.host", Aliases: []string{"goosefs.master.rpc.bind.host"}, Scope: Master,
			Meaning: "The address a master listens on. Not set: the address of goosefs.master.hostname, so an unconfigured master listens on loopback only. If that is a name with nothing but a loopback address, as Debian gives its own host: every address. 0.0.0.0 means every address."},
		{Name: "goosefs.master.web.bind.host", Scope: Master, Default: "${goosefs.master.bind.host}",
			Meaning: "The address a master serves its console, metrics and health checks on. Not set: as goosefs.master.bind.host."},
		{Name: "goosefs.web.ui.enabled", Type: Bool, Default: "true", Scope: Master, Meaning: "Whether a master serves the console at its web port."},
		{Name: "goosefs.master.web.hosts", Type: List, Scope: Master,
			Meaning: "Not in GooseFS. Further host names under which browsers reach the console, such as that of a proxy. It always answers to IP addresses, localhost, goosefs.master.hostname and the name of its host."},
		{Name: "goosefs.master.embedded.journal.bind.host", Scope: Master, Default: "${goosefs.master.bind.host}",
			Meaning: "The address a master listens on for the other masters."},
		{Name: "goosefs.master.embedded.journal.addresses", Type: Addresses,
			Meaning: "The masters that replicate the namespace, as host:port,host:port, in the same order on every master. Use an odd number. Not set: a single master."},
		{Name: "goosefs.master.embedded.journal.port", Type: Port, Default: "9202", Scope: Master,
			Meaning: "The port for the other masters."},
	}
}

func masterState() []Property {
	return []Property{
		{Name: "goosefs.master.embedded.journal.election.timeout", Type: Duration, Default: "1s", Scope: Master,
			Meaning: "How long followers wait for a heartbeat of the leader before they start an election. GooseFS waits 10s, because a long pause of the JVM's garbage collector must not look like a dead leader. Pauses here are below a millisecond, so a lost leader is replaced within 3s."},
		{Name: "goosefs.master.embedded.journal.heartbeat.interval", Type: Duration, Default: "100ms", Scope: Master,
			Meaning: "How often the leader sends heartbeats to the followers. Use a tenth of the election timeout."},
		{Name: "goosefs.master.journal.type", Type: Enum, Values: []string{"EMBEDDED", "UFS"}, Default: "EMBEDDED", Scope: Master,
			Meaning: "EMBEDDED: the masters replicate a log among themselves. UFS is accepted and means the same with one master: the log is in goosefs.master.journal.folder."},
		{Name: "goosefs.master.journal.folder", Default: "${goosefs.work.dir}/journal", Scope: Master,
			Meaning: "The folder of the replicated log and its snapshots. It must be on a persistent disk. An empty folder is formatted at start."},
		{Name: "goosefs.master.journal.checkpoint.period.entries", Type: Int, Default: "2000000", Scope: Master,
			Meaning: "The log is truncated after this many entries, once the metastore holds them."},
		{Name: "goosefs.master.journal.log.size.bytes.max", Type: Size, Default: "32MB", Scope: Master,
			Meaning: "The log is truncated after this many bytes of changes, once the metastore holds them. Until then they take about three times as much memory."},
		{Name: "goosefs.master.metastore.dir", Default: "${goosefs.work.dir}/metastore", Scope: Master,
			Meaning: "The folder of the namespace's database. It must be on a persistent disk."},
		{Name: "goosefs.master.metastore.inode.cache.max.size", Ignored: "No effect: the size of the cache is not configurable.", Meaning: "No effect: the size of the cache is not configurable."},
		{Name: "goosefs.master.metastore.flush.interval", Type: Duration, Default: "5s", Scope: Master,
			Meaning: "Not in GooseFS. How often changes are written from memory to the database. The log holds them until then, so a crash loses nothing."},
		{Name: "goosefs.master.readonly", Type: Bool, Default: "false", Scope: Master,
			Meaning: "Not in GooseFS. Whether all mounts are read-only, also those that are made later. No call can change that. Changes that are already pending are still stored."},
		{Name: "goosefs.master.mount.table.root.ufs", Scope: Master,
			Meaning: "The under file system that is mounted at /. A missing local folder is created. Not set: no under file system holds /, and files written there, outside of every mount, are only cached. It takes effect while / is empty and has no under file system."},
		{Name: "goosefs.master.mount.table.root.readonly", Type: Bool, Default: "false", Scope: Master, Meaning: "Whether / is read-only."},
		{Name: "goosefs.master.mount.table.root.shared", Type: Bool, Default: "false", Scope: Master,
			Meaning: "Whether every user can read the files of the root mount."},
		{Name: "goosefs.master.mount.table.root.option.{key}", Template: true, Scope: Master,
			Meaning: "An option of the root mount, like --option of goosefs fs mount."},
		{Name: "goosefs.master.worker.timeout", Type: Duration, Default: "5min", Scope: Master,
			Meaning: "A worker that sends no report for this long counts as lost, and files whose only copy it held show as LOST. Readers do not wait for this: they avoid a failing worker at once."},
		{Name: "goosefs.master.lost.worker.detection.interval", Type: Duration, Default: "10s", Scope: Master,
			Meaning: "How often the master checks for lost workers."},
		{Name: "goosefs.master.ufs.timeout", Type: Duration, Default: "12s", Scope: Master,
			Meaning: "Not in GooseFS. The timeout of one request to an under file system."},
		{Name: "goosefs.master.metadata.sync.concurrency.level", Ignored: "No effect: goosefs.master.metadata.sync.ufs.prefetch.pool.size limits the requests to each under file system.", Meaning: "No effect: goosefs.master.metadata.sync.ufs.prefetch.pool.size limits the requests to each under file system."},
		{Name: "goosefs.master.metadata.sync.ufs.prefetch.pool.size", Type: Int, Default: "16", Scope: Master,
			Meaning: "The number of concurrent requests to one under file system."},
		{Name: "goosefs.master.consistent.hash.virtual.node.num.per.worker", Type: Int, Default: "2000", Scope: Master,
			Meaning: "The number of points of each worker on the hash ring, which assigns stripes to workers. All masters need the same value."},
	}
}

// masterSafety is what keeps the namespace when disks and masters are lost.
func masterSafety() []Property {
	return []Property{
		{Name: "goosefs.master.journal.init.from.backup", Env: "JOURNAL_BACKUP", Scope: Master,
			Meaning: "The backup that a new cluster starts from. It takes effect only while the journal folder is empty and no other master has a cluster. Set it on all masters."},
		{Name: "goosefs.master.file.abandoned.timeout", Type: Duration, Default: "1h", Scope: Master,
			Meaning: "An incomplete file is removed when it has not been written to for this long, because its writer died or gave up."},
		{Name: "goosefs.master.small.files.bytes.max", Type: Size, Sign: ZeroToo, Default: "256MB", Scope: Master,
			Meaning: "Not in GooseFS. How many bytes of files of up to 64KB, written through mounts, the masters keep until the under file system has them. Further files are written to workers, which is slower. 0: all files go to workers."},
		{Name: "goosefs.master.writeback.changes.max", Type: Int, Default: "250000", Scope: Master,
			Meaning: "Not in GooseFS. How many changes of one mount may wait for its under file system. At this bound writers wait."},
		{Name: "goosefs.master.writeback.bytes.max", Type: Size, Default: "256GB", Scope: Master,
			Meaning: "Not in GooseFS. How many bytes of one mount may wait for its under file system. At this bound writers wait."},
		{Name: "goosefs.master.ttl.checker.interval", Type: Duration, Default: "1h", Scope: Master,
			Meaning: "How often the leader checks for expired files of paths and namespaces that have a time to live (goosefs fs setTtl, goosefs ns setTtl)."},
		{Name: "goosefs.master.replication.check.interval", Type: Duration, Default: "1min", Scope: Master,
			Meaning: "How often the leader checks whether workers hold as many copies as is set for paths (goosefs fs setReplication) and for files that are not persisted yet (goosefs.user.file.replication.durable)."},
		{Name: "goosefs.master.secrets.key.file", Scope: Master,
			Meaning: "Not in GooseFS. The file with the key that encrypts the credentials of mounts in journal, metastore and backups: 32 random bytes in base64, the same on all masters. Further lines hold earlier keys. The file is read again when it changes. Not set: credentials are stored in clear."},
		{Name: "goosefs.master.audit.logging.enabled", Type: Bool, Default: "false", Scope: Master,
			Meaning: "Whether a master writes a line for each call that reads or changes the namespace, and for each that it refuses."},
		{Name: "goosefs.master.audit.logging.file", Default: "${goosefs.logs.dir}/master_audit.log", Scope: Master,
			Meaning: "Not in GooseFS. The audit log. What is not a regular file, such as /dev/stdout, is not rotated."},
		{Name: "goosefs.master.audit.logging.size.max", Type: Size, Default: "512MB", Scope: Master,
			Meaning: "Not in GooseFS. The size of the audit log together with its nine older files. The oldest is deleted."},
		{Name: "goosefs.master.backup.directory", Default: "/goosefs_backups", Scope: Master,
			Meaning: "The default folder for backups, on the leader's host."},
		{Name: "goosefs.master.daily.backup.enabled", Type: Bool, Default: "false", Scope: Master,
			Meaning: "Whether the leader makes a backup every day."},
		{Name: "goosefs.master.daily.backup.time", Default: "05:00", Scope: Master,
			Meaning: "The time of the daily backup, HH:MM in UTC."},
		{Name: "goosefs.master.daily.backup.files.retained", Type: Int, Default: "3", Scope: Master,
			Meaning: "The number of backups that remain in the folder after a daily backup."},
		{Name: "goosefs.master.journal.space.reserved", Type: Size, Default: "128MB", Scope: Master,
			Meaning: "Not in GooseFS. When the journal's disk has less free space than this, masters refuse changes and still serve reads. Half of it is a file that is deleted when the disk is full. Use at least twice the size of a log file (64MB)."},
		{Name: "goosefs.master.embedded.journal.snapshot.rate", Type: Size, Default: "64MB", Scope: Master,
			Meaning: "Not in GooseFS. The bandwidth, in bytes per second, of a snapshot that is sent to a master that is far behind. It protects the other traffic."},
		{Name: "goosefs.master.journal.hash.entries", Type: Int, Default: "1024", Scope: Master,
			Meaning: "Not in GooseFS. Masters compare their states after this many changes. All masters need the same value."},
	}
}

package conf

// workerProperties are those of workers.
func workerProperties() []Property {
	return append(workerProcess(), workerTiers()...)
}

func workerProcess() []Property {
	return []Property{
		{Name: "goosefs.worker.hostname", Env: "GOOSEFS_WORKER_HOSTNAME", Scope: Worker,
			Meaning: "The host name of this worker, as other processes reach it. Not set: the address from which the host reaches the masters."},
		{Name: "goosefs.worker.rpc.port", Type: Port, Default: "9203", Scope: Worker, Meaning: "The port where a worker serves blocks."},
		{Name: "goosefs.worker.web.port", Type: Port, Default: "9204", Scope: Worker, Meaning: "The port where a worker serves its metrics and health checks by HTTP. 0: it serves none."},
		{Name: "goosefs.worker.bind.host", Aliases: []string{"goosefs.worker.rpc.bind.host"}, Scope: Worker,
			Meaning: "The address a worker listens on. Not set: the address of goosefs.worker.hostname. 0.0.0.0 means every address."},
		{Name: "goosefs.worker.web.bind.host", Scope: Worker, Default: "${goosefs.worker.bind.host}",
			Meaning: "The address a worker serves its metrics and health checks on. Not set: as goosefs.worker.bind.host."},
		{Name: "goosefs.worker.data.folder", Default: "${goosefs.work.dir}/worker", Scope: Worker,
			Meaning: "Not in GooseFS. The folder for a worker's identity and the index of its tiers."},
		{Name: "goosefs.worker.spool.folder", Default: "${goosefs.worker.data.folder}/spool", Scope: Worker,
			Meaning: "Not in GooseFS. A folder on a disk where a worker whose tiers are all in memory keeps written data until it is persisted. Empty: such data stays in memory, and a restart of the host loses it."},
		{Name: "goosefs.worker.spool.quota", Type: Size, Sign: ZeroToo, Default: "0", Scope: Worker,
			Meaning: "Not in GooseFS. The quota of goosefs.worker.spool.folder. 0: that of all tiers together when the worker starts."},
		{Name: "goosefs.worker.stop.timeout", Type: Duration, Sign: ZeroToo, Default: "30min", Scope: Worker,
			Meaning: "Not in GooseFS. How long a worker that is told to stop waits until other workers or the under file system have the written data that only it has. 0: it does not wait."},
		{Name: "goosefs.worker.stop.stuck.timeout", Type: Duration, Default: "5s", Scope: Worker,
			Meaning: "Not in GooseFS. How long a stopping worker waits while no other worker takes its data and pending changes are parked or fail. It waits as long for masters that do not answer, but a minute at most."},
		{Name: "goosefs.worker.disk.timeout", Type: Duration, Sign: ZeroToo, Default: "20s", Scope: Worker,
			Meaning: "Not in GooseFS. A worker probes each of its disks ten times in this time. A disk that leaves a probe unanswered for this long, or is 20 times slower than usual for about as long, is out of service until it recovers. 0: disks are not probed."},
		{Name: "goosefs.worker.unverified.reads.enabled", Type: Bool, Default: "false", Scope: Worker,
			Meaning: "Not in GooseFS. Whether readers that verify no checksums get the files of a tier on a disk: passthrough, frozen trees, the proxy's sendfile, and the short circuits of the Hadoop jar and official clients. A damaged disk then gives them wrong bytes. They always get those of a tier on tmpfs."},
		{Name: "goosefs.worker.scrub.rate", Type: Size, Sign: ZeroToo, Default: "4MB", Scope: Worker,
			Meaning: "Not in GooseFS. The bytes per second that a worker reads from its disks to compare cached data with its checksums. 0: no scrubbing."},
		{Name: "goosefs.worker.scrub.interval", Type: Duration, Default: "10min", Scope: Worker,
			Meaning: "Not in GooseFS. The minimum time between the starts of two scrubbing passes."},
		{Name: "goosefs.worker.block.heartbeat.interval", Type: Duration, Default: "1s", Scope: Worker,
			Meaning: "How often a worker reports to every master."},
		{Name: "goosefs.worker.ufs.timeout", Type: Duration, Default: "${goosefs.ufs.retry.timeout}", Scope: Worker,
			Meaning: "Not in GooseFS. Overrides goosefs.ufs.retry.timeout for reads and uploads."},
		{Name: "goosefs.worker.fill.concurrency", Type: Int, Default: "1024", Scope: Worker,
			Meaning: "Not in GooseFS. The most requests that a worker has in flight to under file systems, and at most half of that to any one. Below that, the number adapts to the throughput."},
		{Name: "goosefs.worker.fill.range.bytes", Type: Size, Default: "8MB", Scope: Worker,
			Meaning: "Not in GooseFS. The largest request to an under file system. A tight memory limit lowers the default."},
		{Name: "goosefs.worker.data.server.domain.socket.address", Default: "${goosefs.worker.data.folder}/socket", Scope: Worker,
			Meaning: "The unix socket where a worker passes descriptors of cached files to mounts on its own host, which then read them from the disk. Both must see this path. Only root and the worker's own user are served. Empty: no descriptors are passed."},
	}
}

func workerTiers() []Property {
	const level = "goosefs.worker.tieredstore.level{x}"
	media := []string{"MEM", "SSD", "HDD"}
	return []Property{
		{Name: "goosefs.worker.ramdisk.size", Aliases: []string{"goosefs.worker.memory.size"}, Type: Size, Default: "1GB", Scope: Worker, Live: true,
			Meaning: "The quota of tiers that set none. GooseFS uses two thirds of the memory. The default here is small, so an unconfigured worker cannot fill a host."},
		{Name: "goosefs.worker.tieredstore.levels", Type: Int, Default: "1", Scope: Worker,
			Meaning: "The number of tiers. Level 0 is the fastest."},
		{Name: "goosefs.worker.tieredstore.level0.alias", Type: Enum, Values: media, Default: "MEM", Scope: Worker, Meaning: "The name of the first tier."},
		{Name: "goosefs.worker.tieredstore.level1.alias", Type: Enum, Values: media, Default: "SSD", Scope: Worker, Meaning: "The name of the second tier."},
		{Name: "goosefs.worker.tieredstore.level2.alias", Type: Enum, Values: media, Default: "HDD", Scope: Worker, Meaning: "The name of the third tier."},
		{Name: level + ".alias", Template: true, Type: Enum, Values: media, Scope: Worker, Meaning: "The name of a tier."},
		{Name: "goosefs.worker.tieredstore.level0.dirs.path", Type: Paths, Default: "/dev/shm/goosefs", Scope: Worker,
			Meaning: "The folders of the first tier. GooseFS mounts /mnt/ramdisk for it. /dev/shm is in memory on every Linux, without root."},
		{Name: level + ".dirs.path", Template: true, Type: Paths, Scope: Worker, Meaning: "The folders of a tier. Each may be used once."},
		{Name: level + ".dirs.mediumtype", Template: true, Type: List, Default: "${" + level + ".alias}", Scope: Worker,
			Meaning: "The medium of each folder: MEM, SSD or HDD, in the order of the folders. The last one applies to all further folders."},
		{Name: level + ".dirs.quota", Template: true, Type: Sizes, Default: "${goosefs.worker.ramdisk.size}", Scope: Worker, Live: true,
			Meaning: "The quota of each folder, in the order of the folders. The last one applies to all further folders."},
		{Name: level + ".watermark.high.ratio", Template: true, Type: Ratio, Default: "0.95", Scope: Worker,
			Meaning: "The tier evicts data when it holds more than this share of its quota. (GooseFS ignores this since 2.3.)"},
		{Name: level + ".watermark.low.ratio", Template: true, Type: Ratio, Default: "0.7", Scope: Worker,
			Meaning: "Eviction stops at this share of the quota. With the same value as the high one, no more is evicted than is needed. ADAPTIVE stops earlier if the rest is being read repeatedly."},
		{Name: "goosefs.worker.block.annotator.class", Type: Enum, Default: "ADAPTIVE", Scope: Worker,
			Values: []string{
				"ADAPTIVE", "TINYLFU", "LRU", "NONE", "LRFU",
				"com.qcloud.cos.goosefs.worker.block.annotator.LRUAnnotator", "com.qcloud.cos.goosefs.worker.block.annotator.LRFUAnnotator",
				"goosefs.worker.block.annotator.LRUAnnotator", "goosefs.worker.block.annotator.LRFUAnnotator",
				"alluxio.worker.block.annotator.LRUAnnotator", "alluxio.worker.block.annotator.LRFUAnnotator",
			},
			Meaning: "The eviction policy; docs/guides/cache.md compares them. LRFU means TINYLFU. Class names of GooseFS and Alluxio are accepted."},
	}
}

package conf

// ignoredProperties are those of GooseFS that templates and charts set and that
// have no effect here. They are accepted without looking at the value, and named
// once at start.
func ignoredProperties() []Property {
	var rows []Property
	for _, g := range ignoredGroups() {
		for _, name := range g.names {
			_, _, template := cutPlaceholder(name)
			rows = append(rows, Property{Name: name, Ignored: g.why, Meaning: g.why, Template: template})
		}
	}
	return rows
}

// ignoredGroup is a set of names with one reason.
type ignoredGroup struct {
	why   string
	names []string
}

func ignoredGroups() []ignoredGroup {
	return append(ignoredOfServers(), ignoredOfClients()...)
}

func ignoredOfServers() []ignoredGroup {
	return []ignoredGroup{
		{"Thread pools and buffers of the JVM. This program needs neither.", []string{
			"goosefs.master.rpc.executor.core.pool.size", "goosefs.master.rpc.executor.max.pool.size",
			"goosefs.master.metadata.sync.executor.pool.size",
			"goosefs.worker.block.master.client.pool.size", "goosefs.worker.file.buffer.size",
			"goosefs.worker.network.reader.buffer.size",
		}},
		{"There is only one kind of metastore: a database on disk with a cache in memory.", []string{
			"goosefs.master.metastore", "goosefs.master.metastore.block",
		}},
		{"The log is synced once per batch, as soon as the disk is ready, without a delay to configure.", []string{
			"goosefs.master.journal.flush.batch.time", "goosefs.master.journal.flush.timeout",
		}},
		{"Masters elect their leader by raft, without ZooKeeper.", []string{
			"goosefs.zookeeper.enabled", "goosefs.zookeeper.address", "goosefs.zookeeper.{name}",
		}},
		{"Workers report all their blocks at every start, so the masters store no list that needs a check.", []string{
			"goosefs.master.startup.block.integrity.check.enabled", "goosefs.master.worker.heartbeat.interval",
			"goosefs.worker.registry.get.timeout.ms",
		}},
		{"Clients do not choose it for each file. Set it for a path: goosefs fs setTtl, goosefs fs setReplication.", []string{
			"goosefs.user.file.create.ttl", "goosefs.user.file.create.ttl.action",
			"goosefs.user.file.replication.min", "goosefs.user.file.replication.number",
		}},
		{"The leader learns at once of files that are to be persisted.", []string{"goosefs.master.persistence.checker.interval"}},
		{"Workers may have different tiers. Each reports its own to the masters.", []string{
			"goosefs.master.tieredstore.global.levels", "goosefs.master.tieredstore.global.level{x}.alias", "goosefs.master.tieredstore.global.mediumtype",
		}},
		{"Processes are identified by their configured host name.", []string{"goosefs.network.ip.address.used"}},
		{"Free space decides which folder of a tier gets new data, and eviction runs in the background between the two watermarks.", []string{
			"goosefs.worker.allocator.class", "goosefs.worker.reviewer.class", "goosefs.worker.tieredstore.free.ahead.bytes",
		}},
		{"TINYLFU, which replaces LRFU, has no parameters.", []string{
			"goosefs.worker.block.annotator.lrfu.step.factor", "goosefs.worker.block.annotator.lrfu.attenuation.factor",
		}},
		{"Under the default policy, hot files move to faster tiers without a setting.", []string{
			"goosefs.worker.management.tier.align.enabled", "goosefs.worker.management.tier.align.range",
			"goosefs.worker.management.tier.promote.enabled", "goosefs.worker.management.tier.promote.quota.percent",
			"goosefs.worker.management.{name}",
		}},
		{"The path of the local socket is always goosefs.worker.data.server.domain.socket.address.", []string{"goosefs.worker.data.server.domain.socket.as.uuid"}},
		{"There is one block store, in the folders of the tiers.", []string{
			"goosefs.worker.file.store.dirs.path", "goosefs.worker.page.store.dirs", "goosefs.worker.page.store.page.size",
		}},
		{"The mount is a separate process: goosefs fuse.", []string{
			"goosefs.worker.fuse.enabled", "goosefs.worker.fuse.mount.point", "goosefs.worker.fuse.mount.goosefs.path",
		}},
		{"Data from an under file system always goes to the reader and to the cache at the same time.", []string{
			"goosefs.worker.ufs.instream.cache.enabled",
		}},
		{"There are no job masters and job workers. Masters and workers do their work.", []string{
			"goosefs.job.master.job.capacity", "goosefs.job.master.finished.job.retention.time", "goosefs.job.worker.threadpool.size",
			"goosefs.job.master.worker.timeout", "goosefs.job.master.rpc.port", "goosefs.job.master.web.port",
			"goosefs.job.master.embedded.journal.port", "goosefs.job.worker.rpc.port", "goosefs.job.worker.data.port",
			"goosefs.job.worker.web.port", "goosefs.job.{name}", "gosefs.job.worker.threadpool.size",
		}},
		{"Kerberos is set for each source, in the options of its mount.", []string{
			"goosefs.security.underfs.hdfs.kerberos.client.principal", "goosefs.security.underfs.hdfs.kerberos.client.keytab.file", "goosefs.hadoop.security.krb5.conf",
		}},
		{"The console needs a login, unless the cluster serves only its owner.", []string{"goosefs.web.ui.login.required"}},
		{"The console has no such setting.", []string{"goosefs.web.{name}"}},
		{"The proxy serves only S3, and has the properties above.", []string{"goosefs.proxy.{name}"}},
	}
}

func ignoredOfClients() []ignoredGroup {
	return []ignoredGroup{
		{"Clients prefer a worker on their own host, then the worker that owns the data. There is no other policy.", []string{
			"goosefs.user.block.write.location.policy.class", "goosefs.user.ufs.block.read.location.policy",
			"goosefs.user.block.avoid.eviction.policy.reserved.size.bytes", "goosefs.user.client.hash.policy.max.attempt",
			"goosefs.user.direct.memory.io.enabled",
		}},
		{"All calls share their connections, so there are no pools.", []string{
			"goosefs.user.block.master.client.threads", "goosefs.user.block.master.client.pool.gc.threshold",
			"goosefs.user.file.master.client.threads", "goosefs.user.block.worker.client.pool.min",
			"goosefs.user.block.worker.client.{name}", "goosefs.user.block.master.client.{name}",
			"goosefs.user.streaming.reader.close.timeout", "goosefs.security.stale.channel.purge.interval",
		}},
		{"Local files are read through descriptors, in the sizes that the program asks for.", []string{
			"goosefs.user.local.reader.chunk.size.bytes",
		}},
		{"The kernel caches data, names and attributes for the client.", []string{
			"goosefs.user.client.cache.enabled", "goosefs.user.client.cache.dirs", "goosefs.user.client.cache.size",
			"goosefs.user.client.cache.page.size", "goosefs.user.client.cache.eviction.policy", "goosefs.user.client.cache.{name}",
			"goosefs.user.metadata.cache.enabled", "goosefs.user.metadata.cache.max.size", "goosefs.user.metadata.cache.expiration.time",
		}},
		{"Only GooseFS's Hadoop client uses it.", []string{
			"goosefs.user.client.transparent_acceleration.enabled", "goosefs.user.client.transparent_acceleration.cosranger.enabled",
			"goosefs.user.client.transparent_acceleration.{name}",
		}},
		{"Only the Hadoop file system reads it.", []string{"goosefs.user.client.namespace.refresh.interval"}},
		{"Clients send no metrics of their own. A mount serves its metrics at goosefs.fuse.web.port.", []string{
			"goosefs.user.metrics.collection.enabled", "goosefs.user.metrics.heartbeat.interval", "goosefs.user.app.id",
			"goosefs.user.logging.threshold",
		}},
		{"Access times are not stored.", []string{"goosefs.user.update.file.accesstime.disabled"}},
		{"The mount speaks the kernel's FUSE protocol directly, without libfuse.", []string{
			"goosefs.fuse.jnifuse.enabled", "goosefs.fuse.cached.paths.max", "goosefs.fuse.shared.caching.reader.enabled",
			"goosefs.fuse.maxwrite.bytes",
		}},
		{"Failed requests are logged. goosefs.logs.level=debug logs more.", []string{
			"goosefs.fuse.debug.enabled", "goosefs.fuse.logging.threshold",
		}},
		{"Users are not translated between hosts.", []string{
			"goosefs.fuse.user.group.translation.enabled",
		}},
		{"All date formats of HTTP are read.", []string{"goosefs.underfs.web.header.last.modified"}},
		{"A directory in a bucket has a marker only while it needs one.", []string{"goosefs.underfs.object.store.breadcrumbs.enabled"}},
		{"Files are published whole.", []string{"fs.cosn.flush.enabled"}},
		{"The scheme ofs is not supported: mount the bucket by cosn.", []string{"fs.ofs.user.appid", "fs.ofs.tmp.cache.dir"}},
	}
}

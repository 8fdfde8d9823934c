package conf

// fuseProperties are those of the mount.
func fuseProperties() []Property {
	return []Property{
		{Name: "goosefs.fuse.fs.name", Default: "goosefs-fuse", Scope: Client,
			Meaning: "The first column of the mount in /proc/mounts. The type is always fuse.goosefs-fuse."},
		{Name: "goosefs.fuse.statfs.source", Default: "cache", Scope: Client,
			Meaning: "Not in GooseFS. What df shows where no quota holds: cache, unlimited (1 PiB), or the absolute path of a folder, for the space of its file system."},
		{Name: "goosefs.fuse.mount.options", Type: List, Aliases: []string{"goosefs.worker.fuse.mount.options"}, Scope: Client,
			Meaning: "Mount options, as after -o: ro, allow_other, kernel_cache, max_read=…, …"},
		{Name: "goosefs.fuse.attribute.timeout", Type: Duration, Sign: ZeroToo, Default: "5min", Scope: Client,
			Meaning: "Not in GooseFS. How long the kernel caches the attributes of a file while masters push invalidations. Without that stream it is at most a second."},
		{Name: "goosefs.fuse.entry.timeout", Type: Duration, Sign: ZeroToo, Default: "5min", Scope: Client,
			Meaning: "Not in GooseFS. How long the kernel caches that a name exists, under the same condition."},
		{Name: "goosefs.fuse.drafts.folder", Env: "GOOSEFS_FUSE_DRAFTS_FOLDER", Scope: Client,
			Meaning: "Not in GooseFS. The folder where a mount keeps the files that programs are writing. If the mount's process is replaced, the next one continues with them. A mount of the Kubernetes driver needs one of its own: it takes the drafts of earlier mounts. Not set: $TMPDIR, or /var/tmp."},
		{Name: "goosefs.fuse.queue.folder", Scope: Client,
			Meaning: "Not in GooseFS. A folder on the disk of the masters' journal. If set, a queued change returns when it is synced there, before the masters have it. `goosefs mount` sets it."},
		{Name: "goosefs.fuse.umount.timeout", Type: Duration, Sign: ZeroToo, Default: "60s", Scope: Client,
			Meaning: "Not in GooseFS. How long a mount that was told to stop serves files that are still open. The mount point itself is free at once."},
		{Name: "goosefs.fuse.passthrough.enabled", Type: Bool, Default: "true", Scope: Client,
			Meaning: "Not in GooseFS. Whether the kernel reads a file directly from the disk of a worker on the same host that holds all of it (FUSE passthrough: Linux 6.9, as root). Only for read-only sources, and only from a tier in memory unless the worker has goosefs.worker.unverified.reads.enabled."},
		{Name: "goosefs.fuse.passthrough.bytes.min", Type: Size, Sign: ZeroToo, Default: "1MB", Scope: Client,
			Meaning: "Not in GooseFS. The minimum size of a file for passthrough. Smaller files are read through the mount, so their pages stay in the kernel's cache, which is faster for them."},
		{Name: "goosefs.fuse.no.open.enabled", Type: Bool, Default: "false", Scope: Client,
			Meaning: "Not in GooseFS. Whether the kernel opens and closes files without a request to the mount. This about doubles the speed of reads of small cached files. The mount is then read-only, and no file is passed through."},
		{Name: "goosefs.fuse.prefetch.enabled", Type: Bool, Default: "true", Scope: Client,
			Meaning: "Not in GooseFS. Whether workers prefetch the files of up to 4MB in a tree that a program reads through the mount, in any order. Each file that is read from the source lets them fetch four more, and up to 64 if the source is over 16 ms away."},
		{Name: "goosefs.fuse.memory.bytes.max", Type: Size, Default: "256MB", Scope: Client,
			Meaning: "Not in GooseFS. How much memory a mount uses for names, listings and read-ahead. Above its share, the kernel is asked to forget names that nobody uses, and less is read ahead. A tight memory limit lowers the default. Reads in flight come on top, and garbage is collected more often beyond it."},
		{Name: "goosefs.fuse.readahead.bytes", Type: Size, Sign: ZeroToo, Default: "1MB", Scope: Client,
			Meaning: "Not in GooseFS. The kernel's read-ahead. A tight memory limit lowers the default."},
		{Name: "goosefs.fuse.web.port", Type: Port, Default: "0", Scope: Client,
			Meaning: "Not in GooseFS. The port where a mount serves its metrics and health checks by HTTP. Mounts on the same host need different ports. 0: it serves none."},
		{Name: "goosefs.fuse.web.bind.host", Scope: Client,
			Meaning: "Not in GooseFS. The address for goosefs.fuse.web.port. Not set: the address from which the host reaches the masters. 0.0.0.0 means every address."},
	}
}

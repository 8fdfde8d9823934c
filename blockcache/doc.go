// Package blockcache keeps cached bytes of immutable files in tiers of local
// directories.
//
// A file id is a version: the bytes under an id never change. So what is
// cached can be absent, but it can never be out of date, and the package has
// one promise to keep: a byte it returns is the byte that was put.
//
// # What is evicted first
//
// The unit is the block. Each directory ranks its blocks by the configured
// policy: ADAPTIVE keeps what is used again (adaptive.go; use.go says what a use is, history.go remembers evicted blocks),
// LRU evicts the block that was used longest ago (policy.go), TINYLFU the
// one that was used least often lately (tinylfu.go), NONE evicts nothing. place.go
// decides which blocks go and in which directory a new file is stored; evict.go
// removes them. Never evicted are blocks in use, files that other processes have
// open (shared.go), and files that are the only copy of their data (create.go).
// Near copies, blocks that another worker has, too, go before all others (near.go).
// Under ADAPTIVE, groups of files can have shares (shares.go), and files move between tiers (move.go).
//
// # On disk
//
// One cached file is one sparse data file, byte for byte the original where it
// is present, and one index beside it:
//
//	DIR/goosefs-worker.json     which worker's cache this is (the store id), and
//	                            which cluster's file ids are in it
//	DIR/lock                    held (flock) while a Cache is open; holds its pid
//	DIR/catalog                 the ranked blocks, for the next start, see catalog.go
//	DIR/history                 the evicted ones, in the last directory
//	DIR/blocks/XX/ID            the data, of the file's full length, with holes
//	DIR/blocks/XX/ID.idx        a header, then 8 bytes for each chunk
//	DIR/blocks/XX/ID.N.new      a file that is being written, see Create
//	DIR/blocks/XX/ID.B.SEAL.new a small file without an index, see sealed.go
//	DIR/blocks/69/0.pack.new    the pack: many small files, see below
//	DIR/quarantine/             unknown files that were found there; bounded
//	DIR/aside/cluster-ID/       kept files of an earlier cluster, see spool.go
//
// Data is present or absent by the chunk (64 KiB) and evicted by the block (the
// caller's block size, a multiple of the chunk). A chunk's record holds the
// crc32c of its bytes and a mark computed from file, chunk and crc, another one for
// near copies; a record with a wrong mark is ignored. Every read from disk checks the crc.
//
// Nothing is synced (but the store id, large catalogs, and what is kept): after a crash index and
// data may disagree in any way, and the checksums decide which chunks are still there.
//
// # Packs
//
// With Options.Pack, a file below 1 MiB that is put at once is a record in the directory's pack (pack.go, packed.go; the format is
// in package pack). Files that Create writes never are, so all that a pack holds can be fetched again. A record is a body like
// any other: it is ranked, pinned, verified, scrubbed and counted by itself. It is removed by punching its pages, which later
// records take. The pack goes with its last record. While nobody uses a packed file, it is one row in memory (rows.go, dormant.go).
// Open reads the rows from the catalog, and pack.go finds the records that it lacks. A pack of another worker, cluster or format is removed.
//
// Other processes get the pack and its index once, and read by themselves (pack_share.go). They verify each read, so they lock
// nothing, and they report their uses. Whoever needs a descriptor of one file has it moved out of the pack first. Where the file
// system cannot free single pages there are no packs.
//
// # Directories that others empty, disks that are not mounted
//
// Each second, and before anything new is stored, the cache looks whether a directory still has its lock, its identity and
// its blocks. If another program removed them, they are made again, and what is gone is dropped (keeper.go). If another
// file system is at the path, the directory is out of service. Open refuses a directory whose disk is not
// mounted. A disk that hangs or is slow is out of service until it recovers (stall.go).
//
// # Data that clients write
//
// Put (put.go) stores bytes that can be fetched again. Create (create.go) stores
// new bytes whose total length is not known yet: they are written under a
// temporary name, and Commit turns them into a cached file of one block. A file
// that is kept is the only copy of its bytes: it is synced first and never
// evicted, also after a restart, until LetGo says that there is another copy.
// CreateDurable keeps it out of memory, too: it goes to a tier on a disk, or to
// the spool (spool.go). No kept file moves to another directory. Adopt
// takes the writer's own file by a hard link, with its checksums, so that its bytes are written and summed once.
//
// # Space
//
// Each directory has a quota. Bytes are reserved before they are written and
// released after they are freed, so use never exceeds the quota, including
// indexes, directories and quarantine. When a tier exceeds its high watermark, a
// goroutine for each directory evicts down to the low one. A writer that finds a
// directory full evicts just what it needs, or its bytes are refused: reads work
// without the cache. When the disk itself is short of space, the limit shrinks to
// what it has, and likewise when the files are too many for the memory (dormant.go).
//
// A hole reads as zeros. So a block that is being read or written is not evicted,
// and a file that other processes may have open (it then carries a shared flock)
// is unlinked instead of punched: they keep its bytes, which count as used until
// they close it.
//
// # Files that other processes open
//
// OpenShared and OpenSharedRange (shared.go) return descriptors, for short-circuit reads. A reader that verifies
// gets the checksums with them. One that does not, such as the kernel, gets only files of trusted directories: those in memory, or all
// with Options.TrustDisks. It gets them only when their bytes were written or verified since the cache was opened,
// and no other program has changed them since: inode, size and ctime are those after
// our last write. Files that are not verified yet are verified in the background
// on request (verify.go).
//
// Shared files are not evicted, only Drop and DropBlock unlink them. They are
// checked every second. If another program changes one, the readers that have it
// open see the change, but it is verified before it is shared again. A file that
// was truncated or replaced is dropped, never repaired in place, because the gap
// would read as zeros. Not detected are writes to a file that is still being
// filled, until the chunk is read; writes through a mapping to a page that is
// already dirty; and silent corruption on disk, until the scrubber comes by (scrub.go).
//
// # Chunks in memory
//
// A chunk's slot in memory holds its record, or one of four states:
//
//	absent    nothing on disk
//	writing   one Put owns it
//	evicting  the evictor owns it
//	invalid   space is allocated, the bytes are not valid; Put may overwrite them
//
// All disk work on a chunk is done by whoever owns it, without a lock.
//
// # Parts
//
// A [Cache] serves reads, puts and descriptors itself. Its parts share the resources (cache.go), and call only those above them here:
//
//	packer       the pack and the catalog of one directory (pack.go, catalog.go)
//	fileTable    which files are in service (table.go, dormant.go, drop.go)
//	evictor      frees and reserves space (evict.go)
//	dirKeeper    the directories' locks, identities and mounts (keeper.go, identity.go)
//	cataloger    checkpoints, and the recovery of packs (catalog.go)
//	loader       reads the directories at a start (load.go)
//	diskWatcher  disks that hang or are slow (stall.go)
//	scrubber     finds damage (scrub.go)
//	mover        moves files between tiers, and out of the spool (move.go, spool.go)
//
// The exceptions concern the mover: it copies through the Cache, and the evictor offers it each block before evicting that.
//
// # Locks
//
// In this order, any of them may be skipped:
//
//	resources.running  read-held by each call, so that Close can wait for them
//	dir.checking       one goroutine at a time looks whether a directory was emptied
//	dirKeeper.cluster  the directories change to another cluster
//	dir.evicting       one goroutine at a time frees space in a directory
//	placements.mu      one goroutine at a time chooses the directory of a new file
//	entry.names        the names of one file's pair are created, opened, punched or unlinked, or a damaged chunk is dropped
//	fileTable.files    the map of entries
//	entry.mu           everything known of one file
//	packer.mu          a directory's pack or catalog is written; never under entry.mu
//	Cache.shares       the table of shares
//	dir.mu             a directory's use and its blocks in order of heat
//
// descriptors.mu, changeLog.mu, sharedFiles.mu, history.mu and fileQueue.mu are leaves. Disk I/O
// happens under the first four, entry.names and packer.mu only.
//
// # Why the policies are ours
//
// The library otter has W-TinyLFU, and does not fit an evictor of its own: newcomers
// compete with older entries only when it evicts by itself, and what it evicts is no
// longer ranked. Its sketch is seeded at random, so no two runs are alike, and a touch
// took 2.3 times as long.
//
// # Decisions
//
//   - Who notices a hung disk or a slow worker? Workers probe their disks and report. Clients hedge late reads and compare workers by pings
//     (stall.go, package client).
//
// # Restarts
//
// Each directory has a catalog of its blocks, which a start reads in one pass. It also holds what the policy has learned, as of the last
// stop or checkpoint. Checkpoints are made every minute, or less often if they would take more than 1 % of the time.
//
// What the worker does after
//
//   - a stop or a kill: reads the catalog, the names in its folders, and the indexes of files that are partly cached, not persisted, or not
//     packed and newer than the checkpoint.
//   - a power cut: also finds the packed files that the catalog lacks, while it serves. What the disk has lost fails its checksums and is
//     fetched again.
//   - an upgrade, or damage to the catalog: reads the indexes of files that are not packed, and scans the pack while it serves.
//
// Blocks that other workers fetched while their holder was away are freed when it is back. A file is verified before it is shared with a reader
// that does not verify. Each open has a growing part of it verified, so a look at a footer costs 1 MiB.
//
// # Hard disks
//
// Once reads of a disk take as long as seeks, neighbors in a pack and streams through the worker are read 8 MiB at a time. Large files that
// programs on the worker's host read directly get the kernel's readahead: raise it with blockdev --setra 16384 DEVICE. The syncs of a
// written block share one commit of the file system's journal. Each directory has its own evictor.
//
// # The scrubber
//
// Reads find damage only in what is read, and by then the other copies may be gone. So each worker
// reads its whole cache from the disk and compares it with the checksums. The rate is goosefs.worker.scrub.rate: by default 4 MB a second,
// or 1 TB in three days. It reads packs in order, and at most 16 other files a second. On a hard disk that has readers it slows down to an
// eighth. A pass starts at most every goosefs.worker.scrub.interval, with open and unpersisted files first. It does not affect the order of
// eviction.
//
// What becomes of a damaged chunk of
//
//   - a persisted file: dropped, and fetched again at the next read. Readers that do not verify may get the wrong bytes until then.
//   - an unpersisted file: written again if the page cache still has the right bytes. Otherwise the block is read from another worker, and
//     the leader restores its copies. Without a whole copy the file is lost.
package blockcache

// Package worker is the worker process. It serves blocks from a cache on local disks (package blockcache) and fetches what
// is missing from the under file systems (package ufs).
//
// # Which worker fetches, and how
//
// The worker that a client asks for a block fetches it; package ring says which one that is. read_block.go serves
// cached bytes and does not ask the masters for them. For missing bytes, the masters name the file's source and its version,
// and the worker fetches ranges of it. Package fill schedules all fetches, and fetch.go says where each goes. prefetch.go takes
// what readers expect to need. If the file is not in an under file system, read_block.go forwards the read to a worker that has
// the block.
//
// # Writes
//
// A worker asks the masters before it writes: which file a block belongs to, how long the block may be, whether the file is
// still being written, and where it is stored in the under file system. So a client can write only to files that it
// created.
//
// A written block is a cached file of its own, because the length of a file is not known while it is written. It is
// synced, kept until the masters say that it is in the under file system, and reported before the stream ends. Blocks
// of a file that is written through are neither synced nor kept. If another stream starts the same block again, that
// stream replaces the first.
//
// The leader has a lost copy of an ASYNC_THROUGH block replaced, if another one is left.
//
// # The other files
//
//	write_block.go, write_file.go  data that clients write, to the cache or to an under file system
//	short_circuit.go               file descriptors for programs on this host, which then read from the disk
//	upload.go, pending_file.go     copy a file that is only cached to its under file system
//	report.go                      tells every master what is cached, and runs the masters' commands
//	leave.go, stop.go              hand over what only this worker has, before it leaves or stops
//	switch_cluster.go              drops the cache when the masters belong to another cluster
//
// # Decisions
//
//   - What is copied to the reader's host? Blocks that workers on other hosts own, if there is free room (near.go, blockcache/near.go).
//   - Which worker is the copy taken from? The owner names itself or a worker that already has a copy. So it sends a popular file about
//     once (near.go).
package worker

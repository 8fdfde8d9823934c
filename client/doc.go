// Package client is the client of a goosefs cluster. It finds the leading master, reads and changes the namespace,
// chooses a worker for each block, and reads and writes files. The mount (package fuse), the commands (package shell)
// and the workers use it.
//
// # Calls to masters
//
// An [FS] knows the addresses of all masters and remembers the last leader (masters.go). A call goes to the leader,
// follows the hint of a master that is not the leader, and is repeated while there is no leader, for up to
// [Config.RetryFor] (retry.go). When no process listens at any address, it gives up after [Config.RefusedFor]. When a
// leader stops responding, the call waits until another master names a new leader: a silent leader may only be busy. Each
// change has an operation id, so a repeated call has effect once.
//
// # Reading
//
// A [File] is one version of a file. read.go serves a read from, in this order: the disk of a worker on this host
// (short_circuit.go), the pages that were fetched ahead (window.go decides which, page_range.go fetches them), and a
// stream from a worker (fetch.go). Several threads that read one file have a window each. When a worker fails, the next
// one continues at the same byte, and the failed worker is asked last until it has recovered (suspects.go). A late read is
// sent to a second worker (hedge.go), and one that reaches none to the leader (read_through.go). When the source no longer
// has this version, reads fail with ESTALE, and the masters check the source again.
//
// Two streams fetch ahead of a sequential reader, over two connections to each worker. Measured against a bare gRPC
// server, with one reader and with four: one stream gives 0.71 and 0.94 of its rate, two give 1.0 and 0.89, four give
// 0.92 and 0.80. One connection gives 0.86 and 0.85, two give 0.97 and 0.89, and four give no more than two. Buffers in
// gRPC larger than 256 KiB gain nothing.
//
// # Writing
//
// A [Writer] sends each block to a worker that the block's id selects, and, depending on the [WriteType], the file to its
// under file system (write.go, write_stream.go).
//
// Paths are absolute, with slashes. Errors carry operation, path and errno; their texts are those of GooseFS.
package client

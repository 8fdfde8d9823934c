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
// A [File] is one version of a file. Package internal/reader decides what is read ahead and where a read is served from. It reaches the workers
// by hints.go, by short_circuit.go for the disks of this host, and by fetch.go for streams. When a worker fails, the next
// one continues at the same byte, and the failed worker is asked last until it has recovered (suspects.go). A late read is
// sent to a second worker (hedge.go), and one that reaches none to the leader (read_through.go). When the source no longer
// has this version, reads fail with ESTALE, and the masters check the source again.
//
// # Writing
//
// A [Writer] sends each block to a worker that the block's id selects, and, depending on the [WriteType], the file to its
// under file system (write.go, write_stream.go).
//
// Paths are absolute, with slashes. Errors carry operation, path and errno; their texts are those of GooseFS.
//
// Which worker gets a written block? The first that answers and has room, in an order given by a hash of the block's id. A mount first
// offers its draft file to a worker on its host (write_stream.go, lend.go).
package client

// Package master is the master process. It serves the namespace (package metastore), which raft (package raftlog)
// replicates to all masters, and loads it from the under file systems (package ufs). Clients, workers and other masters
// call its services. They share one [core.Core]; [Master] assembles them, and starts and stops the process.
//
// One master leads. It answers calls about the namespace after a quorum confirmed that it still leads. The other masters
// answer UNAVAILABLE with the leader's address, except for calls about the cluster itself. Every change is a command: the
// leader adds time, caller and operation id, and all masters apply the commands in the same order. A leader is in safe
// mode, and refuses calls, until the root is mounted.
//
// The leader asks an under file system about a path when a client first asks for that path (package metasync). It holds no
// lock meanwhile, and adds the answer to the namespace by a command. Concurrent calls for one path share one request.
// The locations of blocks are soft state (package workers): each worker reports to every master.
//
// # Changes of an under file system
//
// Every change goes through [core.Core.Change] to the write-back log (package writeback), which alone changes under file systems. A
// retried operation gets its first answer and does not run again ([core.Core.Applied]). A look at an under file system that overlaps with a
// change leaves the changed names alone, or is repeated.
//
// # A failing under file system
//
// Each mount has its own link to its source (package sources). A failure is EIO, never
// "not found": the namespace drops a path only if its under file system says that the path is gone.
//
// # Reads and changes
//
// A change asks a quorum whether this master still leads only before it touches an under file system: the log itself
// refuses the changes of a master that no longer leads.
//
// # Which worker
//
// For each block of a file, clients are told the workers that hold it and the owner of its stripe by consistent
// hashing, whether the owner holds the block yet or not. So official clients and ours use the same worker, which fetches it once. A
// worker reports to every master, differences and never the whole list, so a new leader knows the workers at once.
//
// # Files that only the cache has
//
// What is to be persisted is in the write-back log, so any new leader goes on with it. That a file is
// LOST is not in the log: it follows from which workers report, and ends when the worker is back. Small files that a mount
// wrote are in the log themselves until they are persisted (core/content.go).
//
// # Policies of a namespace
//
// Directories tell clients the write policy as an attribute, and clients obey it. The masters apply it to what is published
// ([core.Settings.WriteTypeIn]), and a file without a write type is persisted from the cache once it is complete. A file
// that is not to be cached is marked so, and clients pass that on to workers. Calls of official clients that name no
// under file system to the worker say nothing of caching, so what they read is kept.
//
// # Decisions
//
//   - What does fs persist do? The masters log a put, and the worker that holds most of the file uploads it (writeback_service.go,
//     roles/master/writeback/send.go).
//   - What does a new leader check? The removed files that workers still hold, and the pinned trees, in the background. Every master keeps
//     the sums of quotas (leadership.go, metastore/usage.go).
//   - What if a majority is lost? On request, a survivor continues alone in a new epoch. A master that hears of a later epoch stops serving
//     (recover.go).
//   - How does a path get its share of the cache? The leader tells the workers the shares. They find each file's by its path, and the
//     policy keeps queues for each share (path_settings.go, roles/worker/shares.go, blockcache/policy.go).
package master

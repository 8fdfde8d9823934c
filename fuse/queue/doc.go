// Package queue is a mount's one queue of changes. In a tree that the mount holds, it checks and applies changes itself (package exclusive),
// and the masters get them afterwards, in order and many in one list.
//
//	queue.go     adding a change, and the policy that says when its call returns
//	barrier.go   every other call to the masters waits for the changes before it
//	trees.go     the trees that the queue holds
//	send.go      one list is in flight while the next gathers; lists.go decides what goes into it
//	journal.go   the copy on disk; read_journal.go finds what is intact in it, and recover.go sends that
//	park.go      changes that the masters refuse after a program was told that they are made, or that follow damage
//
// # Decisions
//
//   - Who may see a queued change late? Nobody. Any call of another client that concerns a held tree recalls it first, and the mount answers
//     with its last list there (trees.go, roles/master/internal/grants/recalls.go).
//   - How is a change applied once? The masters keep the number of each queue's last list and last change. They apply only the next list,
//     and answer any other with those numbers (send.go, metastore/apply_list.go).
//   - What if the holder is silent? It needs a lease to queue anything, and loses its trees when that has ended. Each change names what it
//     expects at its paths, so the masters apply a late one only if nobody has come between. The first that fails is parked with all behind
//     it (park.go).
package queue

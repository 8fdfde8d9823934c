// Package queue is a mount's one queue of changes. In a tree that the mount holds, it checks and applies changes itself ([Holder]),
// and the masters get them afterwards, in order and many in one list.
//
//	queue.go         adding a change, and the policy that says when its call returns
//	holder.go        what each change needs of its directory, and when a tree is asked for
//	held_changes.go  the changes themselves: of names, of new files and their bytes, of attributes
//	barrier.go       every other call to the masters waits for the changes before it; the trees that the queue holds
//	send.go          one list is in flight while the next gathers
//	journal.go       the copy on disk, what is intact in it, and its recovery
//	park.go          changes that the masters refuse after a program was told that they are made, or that follow damage
//
// # Decisions
//
//   - Who may see a queued change late? Nobody. Any call of another client that concerns a held tree recalls it first, and the mount answers
//     with its last list there (barrier.go, roles/master/sessions).
//   - How is a change applied once? The masters keep the number of each queue's last list and last change. They apply only the next list,
//     and answer any other with those numbers (send.go, package metastore).
//   - What if the holder is silent? It needs a lease to queue anything, and loses its trees when that has ended. Each change names what it
//     expects at its paths, so the masters apply a late one only if nobody has come between. The first that fails is parked with all behind
//     it (park.go).
package queue

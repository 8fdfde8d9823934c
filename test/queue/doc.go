// Package queue simulates mounts that hold grants and queue their changes: one for each policy, a client without a queue, three masters, a
// worker and a bucket, in the time of testing/synctest.
//
// A simulated mount has the real client, session, drafts, table of names, holder and queue. It wires them as package fuse does, and takes
// paths in place of the kernel's requests.
//
// A seed plays scenes, and compares the namespace with a model after each. At its end the bucket has to equal the model, too.
//
//   - Work: mounts change their own trees while others read there, leaders change, links break and answers are lost. A read shows every
//     change that has returned, unless the grant was revoked and the policy is not Committed. No change fails or is parked.
//   - Silence: a holder is cut off beyond its lease, and another mount changes what it has queued changes for. The masters have a prefix of
//     those. The rest is applied later, once and in order, up to the first conflict. From there on it is parked, with its bytes, and
//     reported. With the policy Committed nothing is parked. The same holds if the mount is killed, and its next process has the journal.
//   - Race: all clients create one name, make one directory, or rename from or to one name, in a tree that one of them holds. Exactly one
//     wins.
//   - Source: an object is put or deleted behind the masters' back in a tree that is held. A sync shows it beside the queued changes, and
//     the holder learns of it.
//
// No grant is revoked without a fault. A run fails if it has lacked grants, recalls, revocations, elections or parked changes.
//
// The order of goroutines at one instant does not follow from the seed, so a seed that fails may need a few runs:
//
//	go test ./test/queue -timeout 0 -run Seeds -seeds 1000
//	go test ./test/queue -run Seeds -first 17 -seeds 1 -count 10
//
// The patches in testdata/mutants are mistakes that the simulation has to notice:
//
//	go test ./test/queue -timeout 0 -v -run Mutants -mutants
package queue

// Package writeback shows, by a model, that goosefs never loses what a store holds and never leaves it in an unusable state.
//
// # One run
//
// A run is a cluster in one process, in the simulated time of testing/synctest, over a folder or a bucket in memory. The seed decides
// the plan (plan_test.go): one master or three, the write type of each client, and which troubles there are. Clients call the masters as
// a mount does. They work at the same time, in directories of four kinds:
//
//	a, b, jobs  one client at a time. A tree predicts each answer
//	x           one client at a time, and an outsider that writes to the store
//	y           all clients at once, and the outsider
//	inbox       slow writers, and a consumer that takes and deletes each new object (inbox_test.go)
//
// The store is slow, fails, refuses and loses answers. Leaders die or are cut off. With a profile, the bucket is the stand-in for that
// vendor's store, behind the real client (vendor_test.go).
//
// TestUploads has plans of its own, all with a profile (uploads_test.go). Workers send most files. Large ones are written through drafts, so
// that their parts leave early; some get a new header, or are renamed, removed or abandoned before their close. Workers are killed or paused,
// and leaders paused, right at a request to the bucket (faults_test.go). The store may crash during a completion, and confirm its
// repetition falsely.
//
// TestStreams writes one file that is larger than the cache and its mount's folder (streams_test.go). Meanwhile another host renames, links or
// removes it or its folder, or uses its first name again, and its writer pauses, syncs or is killed. It may fail only if the store has lost
// its upload, a worker is away or it has two names. The store may have its beginning only for a reason, and no worker keeps a block.
//
// # What is checked
//
// After each request that changes the store (promises_test.go):
//
//   - An outsider's version is gone only if goosefs had shown it to a client that then replaced or removed it, or if a conflict was resolved.
//   - Each name of the store goes through the states that it had in the namespace, in their order. It may skip some. So a replaced name
//     is never absent, no old version comes back, and a call that failed has changed nothing.
//   - A version goes only after its replacement has arrived, under whatever name.
//   - A store that had a whole checkpoint always has one. _SUCCESS is never there without the files that were closed before it, and a
//     pointer never without the larger files of its checkpoint.
//   - The consumer gets no file before it is closed or synced, unless it is a log or its host has died. In the end it has each file whole.
//
// After each call of a client: the answer is the tree's; a call that writes through has reached the store; a call that does not has not
// failed. At the end (end_test.go): only conflicts, refusals and dropped files have parked anything; when that is resolved either way, every client
// sees what the store has, which is what the trees say; and no upload is left. With a profile, clients also make symbolic links, and a
// second cluster that starts empty on the same store has the same trees, modes, times and extended attributes (attributes_test.go).
//
// # What is excused
//
// The summary of a test counts each excuse.
//
//   - A file that was written through and refused may stay in the namespace: its close fails, and its record waits.
//   - After a call that failed while an answer of the store was lost, or a recursive removal that failed, nothing is predicted in that
//     directory any more. The same holds after a refused change was dropped. The checks at the end still apply.
//   - A call that writes through, and has changed the namespace already, returns when the store hinders it. The log does the rest.
//
// With a profile, the outsider does not write between a comparison and a request that the store does not check itself, and an empty upload
// may be left whose id never arrived.
//
// # Running it
//
//	go test ./test/writeback                                        a share
//	go test ./test/writeback -seed S -v                             one seed, with all that happened; -log adds what the processes log
//	go test ./test/writeback -timeout 0 -run 'Seeds$' -seeds 5000   so many seeds, from -first on
//	go test ./test/writeback -timeout 0 -run Uploads -seeds 1000    with early uploads and interrupted workers
//	go test ./test/writeback -timeout 0 -run Streams -seeds 500     with files that fit nowhere; needs root
//	go test ./test/writeback -timeout 0 -run Profiles -seeds 500    so many for each vendor's store
//	go test ./test/writeback -timeout 0 -run Mutants -mutants       shows that the mistakes in testdata/mutants are noticed
//
// The order in which goroutines run at one instant does not follow from the seed. So a seed may need -count to fail again.
package writeback

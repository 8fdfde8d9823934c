// Package coherence simulates mounts that share files: five of them, three masters and a worker, in the time of testing/synctest.
//
// A simulated mount has the real client, session and drafts. A small cache stands for package fuse and the kernel. It keeps an answer for
// as long as a mount may: until a push names it, or the stream or the lease ends.
//
// A seed plays rounds. In each, mounts look up, list, create, write, append, truncate, rename and remove at the same time, while links
// fall silent or break and leaders change. These are checked:
//
//   - When the calls of a round have returned, every answer that a mount trusts is what the leader has. A missed subscription fails
//     that.
//   - Writes to different bytes survive, and each appended record arrives once.
//   - A truncation that a mount holds back comes before another mount's append, or fails if its mount was cut off.
//   - A file that is open stays readable when another mount removes it.
//   - A mount of another directory gets no change at all.
//
// The order of goroutines at one instant does not follow from the seed, so a seed that fails may need a few runs:
//
//	go test ./test/coherence -timeout 0 -run Seeds -seeds 2000
//	go test ./test/coherence -run Seeds -first 17 -seeds 1 -count 10
package coherence

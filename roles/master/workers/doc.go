// Package workers is what a master knows of the workers: which of them live, what each holds, and what they are told.
//
// It is soft state, learned from the workers' own reports, and each master has its own:
//
//   - registry.go: workers report, are lost after a timeout, and are asked for blocks ([Registry.Locate]); wire/ring chooses
//     the owner of a block that nobody holds
//   - locations.go: the compact table of what each holds
//   - substitutes.go: copies that were fetched while a worker was away are freed when it is back
//   - worker_commands.go: orders to workers, numbered, so that it is known when they are carried out
//   - free_blocks.go: a call that frees files waits until no worker holds them
//   - block_locations.go: who holds a block, and when it counts as lost
//
// # Decisions
//
//   - Which worker serves a read? One that holds the block, or else the owner of its stripe (1 GiB of a file) by consistent hashing,
//     weighted by quota (registry.go, owners.go, sizes.go).
//   - When is a worker lost? When its report stream ends, or after goosefs.master.worker.timeout without a report (registry.go).
package workers

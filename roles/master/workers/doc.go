// Package workers is what a master knows of the workers: which of them live, what each holds, and what they are told.
//
// It is soft state, learned from the workers' own reports, and each master has its own:
//
//   - registry.go: workers report, are lost after a timeout, and are asked for blocks ([Registry.Locate]); internal/wire/ring chooses
//     the owner of a block that nobody holds
//   - locations.go: the compact table of what each holds, and when a block counts as lost
//   - owners.go: which worker a block belongs to; copies that were fetched while that one was away are freed when it is back
//   - commands.go: orders to workers, numbered, so that it is known when they are carried out
//   - copies.go, load.go: which workers copy and load files
//   - health.go: which workers are avoided, retired or forgotten
//
// # Decisions
//
//   - Which worker serves a read? One that holds the block, or else the owner of its stripe (1 GiB of a file) by consistent hashing,
//     weighted by quota (registry.go, owners.go).
//   - When is a worker lost? When its report stream ends, or after goosefs.master.worker.timeout without a report (registry.go).
package workers

// Package metastore is the namespace: which files and directories there are,
// what is known of them, and which under file systems are mounted where.
//
// # A state machine
//
// A [Store] changes only by [Store.Apply], which takes encoded commands
// ([CreateFile], [Rename], [LoadEntries] …) in the order of a replicated log.
// What a command does depends on the command and on the state, and on nothing
// else: time, caller and operation id are put into its [Header] by the leader.
// So every member that applies the same log has the same state, which members
// can compare by [Store.Hashes].
//
// [Store] lists its parts and their locks. tree.go has the layers through which a command reads and changes the state, and
// command_codec.go says how commands are encoded.
//
// The store does no I/O on under file systems. What the leader found there
// enters as a command like any other: LoadEntries.
//
// # Inodes
//
// An [Inode] is a file, a directory, or a symbolic link, which is stored and shown and
// not followed. A file's id is its version: when a file
// is found changed in the under file system it gets a new id, so bytes that
// were cached under the old one can never be mistaken for the new ones. Ids are
// never used twice. An inode's record is stored under its parent's id and its
// name, so a rename writes two records however large the tree is that it moves.
//
// A file that a client writes keeps its number ([Inode.FileNumber]). A version that was changed in part is a list of extents until it
// is persisted: see [PatchFile] and lists.go. [Link] gives a file more names, and [Retention] keeps one that is open and has none.
//
// # Layers
//
// Changes are made in memory, in an overlay over a bbolt database, and go down
// to it a few seconds later in one synced transaction together with the index
// of the last command that they belong to ([Store.Applied]). The log is what
// makes them durable until then: after a crash it is applied again from there.
//
//	Apply ──► active overlay ──► frozen overlay (being written) ──► bbolt
//	                    reads look through all three, newest first
//
// A flush that fails ends the store: see [Store.Failed]. But one that finds the
// disk full is made again, and [Store.Full] says so meanwhile.
//
// # Deleting
//
// Deleting a directory takes its root out of the namespace at once and moves it
// to the trash, a parent that no path leads to. Every command then reaps a
// bounded number of inodes from the trash and names the removed files in its
// [Result], so that no command takes long, whatever it deletes.
//
// # The write-back log
//
// A command that changes what a UFS is to have appends a [Record] in the same step. So one entry of the replicated log holds the
// change and the duty to repeat it. Until the UFS has followed, [Resolution] has the name under which a file is still found there, and
// LoadEntries leaves the name alone. log_order.go says which records wait for which, log_merge.go which become one. The leader carries
// them out, and says by [Advance] how far each is. The log begins with [OpenLog]; before, a mount's record has its [Intent]s.
//
// # Lists and grants
//
// A mount that holds a tree ([Grant]) changes it by itself, and sends its changes in order, many in one [ApplyList]. Any other command that
// concerns the tree is turned away with a [GrantedError], until the leader has recalled the grant.
//
// # Exactly once
//
// The result of a command that carries an operation id is remembered for
// [OpWindow] of command time. The same command again gets the same answer and
// changes nothing.
//
// # Listings
//
// A [Listing] is of one state. Of a large directory it is read by pages, so that
// commands do not wait long; the directory is watched meanwhile, and what changed
// behind a page is read once more in the end.
//
// # Errors
//
// Every error about a path is an [*Error]: its text is GooseFS's, and it wraps
// an [*io/fs.PathError] with a [syscall.Errno], which is what callers switch on.
//
// # Ids
//
// A file's id is a container id, shifted by 24 bits, with ones below. In the id of a
// block, the block's index stands in the place of the ones. A rename in an under file
// system may give the same bytes another version there, as in a local folder, where it
// changes the inode's ctime: the file keeps its id.
//
// # Access control lists, links and attributes
//
// An inode keeps only what its mode cannot say: named users, named groups, and the
// entry of the owning group. While there is a list, the mode's bits for the group are
// the mask. So chmod, ls and everything that knows only modes work unchanged, and most
// inodes keep nothing. What is made inherits the default list of its directory; what
// is found in an under file system has its mode from there. Under file systems store
// no lists: what is written there gives the group what its own entry does, not the
// mask.
//
// A path through a symbolic link is ENOTDIR, so that the meaning of a name never
// depends on another name. A link stays NotPersisted, also if its UFS has it: kind
// "file" lists a link as what it leads to, and that must not replace it here.
//
// A mount directly below / is what users call a namespace, however it was made. There
// is one table of mounts, so the two views cannot disagree.
//
// # Objects
//
// The S3 proxy writes by [PutObject], which makes the parents, checks the conditions and replaces the name in one command. The parts of a
// [Multipart] upload have no names. They are sources, as those of a patched version are, and completing the upload makes a list of them.
//
// # Secrets
//
// The secrets of mounts and of each [AccessKey] may be sealed by the leader: see [ReplaceSecrets]. [Store.Rewrite] removes their earlier forms from free pages.
//
// # The database
//
// bbolt's NoSync is never used: a power cut would corrupt the file.
//
// # Decisions
//
//   - What does a rename of a pending file do? The namespace changes at once. If the put has not started, the two records merge into one
//     put at the new name, and the bucket never sees the old name. Otherwise the move runs after the put (log_merge.go, log_order.go).
//   - Where is a file read while its rename is pending? At its old name in the source, found by undoing the pending moves (log_order.go,
//     roles/master/writeback).
//   - Where does fs watch get its changes? Each master derives them from the commands that it applies, and keeps the latest in memory. A
//     cursor counts commands, so every leader knows it (feed.go, package master).
package metastore

// Package fuse shows a goosefs namespace as a directory of this host: [Mount] mounts a [Tree] (a client.FS, by
// [FromClient]) and serves the kernel until it is unmounted. Without the option rw the mount is read-only: attempts to change
// it fail with EROFS. What is written goes through package draft; see writable.go.
//
// # Where to look
//
//   - Read-ahead. The kernel reads ahead up to Options.MaxReadAhead (mount.go sets it). The client fetches further ahead
//     from the workers; internal/client/reader decides how far. Small files of a tree can be prefetched before they are
//     opened: package prefetch decides, prefetch.go asks the workers.
//   - Changes. The masters push the paths that changed, in subscribed directories (tree.go). invalidate.go drops what the mount knows of them,
//     and tell_kernel.go tells the kernel before the change is answered. [trust] decides how long an answer may be used.
//   - Reads. open.go opens the file. If a worker on this host holds all of it, direct.go gives the kernel a descriptor of
//     the worker's file, and the kernel reads it without the mount. All other reads go through read.go to [File] ReadAt,
//     which is that of package client. With the option no_open there is no open request: readers.go.
//   - The death of the process. connection.go has one process after the other serve a mount. What they share is in kept.go
//     and node_table.go.
//   - Requests of the kernel. router.go passes each to a view, whose fileSystem answers it in the file of its topic, such as rename.go.
//     A node is a number: node.go says what that means, what is known of it, and which parts serve directories, open files and drafts.
//   - Locks. file_locks.go asks the leader for them. under_lock.go publishes what was written under one, and fails a lost one.
//   - Permissions. The kernel checks the modes of attributes.go. acl.go changes access control lists, and refuses those whom one denies more.
//   - Signals. callers.go gives each request its context, and ends it if the caller is killed.
//   - Masters that are formatted, restored or recovered. view.go replaces all that the mount knows.
//   - Names. lookup.go finds one name and readdir.go reads a directory. Both use the table of package names first, as far as it may be believed.
//
// # A lookup is answered in one of four ways
//
//  1. By the kernel, from an entry that it was given.
//  2. By a retry, which holds what the kernel's second try has found (retries.go).
//  3. By the table of names (lookup.go). It has the entries of listings and the latest ones of nodes. In a complete directory it answers for
//     absent names too. While no master leads, it is all that a read-only mount has (outage.go).
//  4. By the masters (lookup.go).
//
// A directory is complete from its mkdir or its listing, if the masters grant that ([wire.AskGrant]), and while the lease holds. Lookups in vain
// earn a listing. A change, whether pushed or the mount's own, makes only its name unknown. Each change that the mount makes without a push
// must tell the table.
//
// # A change is made in one of two ways
//
//  1. By the mount itself, in an exclusive directory of a tree that it holds (queue.go). It enters the table and the queue in one step.
//  2. By a call to the masters, which waits for the queue first.
//
// # An inode is a file
//
// The number of an inode is the file's number at the masters. The pages that the kernel caches stay from one open to the next, until
// the file has a later revision: follow.go has them dropped before the kernel hears of that. What is open has one record, an
// [openNode], which also states the order of locks. A request for a file that its name no longer means fails with ESTALE, unless it is
// open. The kernel then looks the name up again, so programs do not notice; retries.go sees to it that once is enough.
// Most calls to the masters take paths: by_path.go follows a node that is moved meanwhile.
//
// # How long an answer is used
//
// While the stream of the session is up and its lease holds, entries and attributes are used for minutes. Otherwise they are used for
// a second, and an open asks the masters. Each invalidation advances a counter, and each answer has the value that the counter had before the question
// was asked. An answer that is older than an invalidation of the same path is used for a second only.
//
// The kernel keeps directory entries for a second at most and then asks the mount, which answers from memory: to drop
// them in the kernel would remove the working directory of running programs.
//
// # Waits between hosts
//
// Waits can form a circle that no order of locks prevents. The kernel locks a page or a directory, and sends a request. That request
// publishes a change. The leader answers when another mount has acknowledged it. That mount first has its kernel drop the page or the
// name, which needs the lock of a request that waits in the same way for this mount.
//
// So no wait for the kernel on the way to an acknowledgement is unbounded. Each goes through runFor or runUntil, which give up and let the
// work finish in the background, or through [expiries], which gives up on a locked directory. A new wait on that way must do the same.
// The leader bounds its own waits by the durations beside [wire.SessionLease].
//
// # A mount outlives its process
//
// [Attach] mounts, and [Serve] serves the mount, in any number of processes one after the other. The kernel sends again what a dead one
// had read and not answered. They share some memory: a table of the nodes that the kernel knows, in some 90 bytes for each, which files
// are open and how, the places of readdir, and the first request of the kernel with its answer. Nodes have the numbers of files, handles
// mean little: a file is read without one. A new process has the kernel ask again for all names. It finds unpublished writes in their
// journal (draft/resume.go). It adopts what the first one negotiated with the kernel (connection.go). On kernels before 6.9 open files end
// with the process.
//
// # Listing
//
// A directory is read with READDIRPLUS, in pages ([ufs.InPages]): each is shown when the leader has it, and the next is asked for when
// the program has come to it. The leader decides what to ask the source ahead; prefetch.go only hides the calls to it.
// When a program reads only names, the kernel uses READDIR. The kernel caches the names of a listing while they are valid. The table keeps
// listings in some 15 bytes for each entry besides its name: when the kernel forgets a directory and asks again, no master is called.
//
// An offset names a place among the names ([names.Trail]). So a reading may pass between the kernel's cache, the table, the masters and the
// mount's next process, and each name that is there all the time comes once.
//
// # Decisions
//
//   - How does a mount learn of a change? A mount subscribes to a directory before it asks about it. The leader pushes a change to the
//     subscribers, and answers the writer when each has acknowledged it or lost its lease (tree.go,
//     roles/master/sessions, tell_kernel.go).
//   - How does the kernel learn an open file's length? It drops attributes that cross a notice. So the mount raises the length with a
//     notice of its own, and has the kernel confirm a smaller one before it answers a read short (lengths.go).
//
// # Names that change during a call
//
// A call by path finds the old or the new file while a name, a link or a directory on the way is being replaced. The mount answers ESTALE,
// and the kernel looks the path up again, but only once. The mount holds what that second try finds. A call to the leader names the directory
// that it means, and is sent back if that has been moved (retries.go, by_path.go, roles/master/core).
//
// What a program may see while
//
//   - a slow call of its host changes the same directory: stat lags by up to a second. A program outside the mount's PID namespace, as in a
//     pod, may still find a renamed file by its old name. Any program may get EISDIR for the name of a removed directory.
//   - other hosts make and remove a name over and over: O_CREAT fails with ESTALE, unless the file's mode admits the caller as its owner,
//     by its primary group, or as anybody.
//   - the name is replaced, and the kernel's second try pauses for more than 10 s, or 2 s in a pod: ESTALE.
//
// # Directories that are moved or removed
//
// Calls in an open directory, or in the working directory, follow it when it is moved. So does getcwd, up to a second later on a busy host.
// Just before each change the leader checks that no other directory has taken its name. After its removal it is empty, and calls in it fail
// with ENOENT. mkdir and link may give ESTALE instead while a slow call of the same host changes a directory.
//
// The kernel cannot follow a directory to another parent while its host renames anything between two directories. The mount finds a pause
// between such renames, and holds up the other host's rename for up to 0.5 s for that. If one of them is slow, or several threads rename
// without a pause, the new path may give ESTALE until they end, and getcwd in it ENOENT. So may a call that does not wait for the move to
// return.
//
// # Lengths of open files
//
// The kernel keeps its own length of an open file, and the mount corrects it by the file's path. If a reader is held up inside the kernel
// while another host shortens the file and any host extends it, reads may see zeros at the old end for a second. Readers that take a lock,
// or wait for the writer's close, do not cause this. A read that reaches the end fails with EIO if the kernel does not confirm the length in
// time (lengths.go). The mount cannot ask for that without a path: for a file that has been removed, or from a process that does
// not see the mount point.
package fuse

// Package access checks the permissions of calls to a master: owner, group, mode and access control list.
//
//   - required_permissions.go: what each call needs of which paths.
//   - permission.go: whether a caller has it, by modes and access control lists of inodes that are given. Pure functions.
//   - authorize.go: the interceptors that check a call before its handler runs or, if it only reads, before it is answered; the calls
//     that are for workers or for superusers; and what the owners of directories may do with snapshots.
//   - uses.go: the checks of one file or a whole tree, for work that goes through a tree in a user's name; and what workers are told.
//   - hide_names.go: what is removed from answers and errors, because it names what the caller may not list.
//   - paths.go: what frozen states, and folders of this host, add to that.
//
// # Decisions
//
//   - Who checks a read? The leader checks the permissions when a client asks for the file's status, and signs a capability. The worker
//     verifies that, or asks the leader. In a mount, the kernel checks each program against the modes (authorize.go,
//     roles/worker/authorize.go).
//   - Who checks the files of a job, a time to live or a tree? The leader, for each file, as the user who asked for it (uses.go).
package access

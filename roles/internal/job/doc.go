// Package job coordinates the processes of goosefs run. It knows nothing of caches or mounts; package roles starts those.
//
// A launcher such as srun or torchrun starts goosefs run once for each task. A [Placement] says where a task is in its job.
//
// On each host the first [Task] starts a server, which has the host's part of the cache. All tasks of the host connect to it, and it sees
// them as a [Host]. It lives only as long as a task is connected, so nothing remains of a job that was killed.
//
// The servers form a [Group]. The one on the first host runs a hub, and publishes the hub's port and the job's token in a file that only the
// user can read (ticket.go). All servers then take the same steps, and end each with an [Exchange], which is a barrier that carries a value
// or an error from every host to all.
package job

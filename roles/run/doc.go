// Package run is goosefs run, which runs a program with a cache of its own, on one host or on all hosts of a job. The cache is that of
// goosefs mount; server.go has the steps by which a host starts and ends its part.
//
// Each goosefs run is a [Task]. The tasks of a host that ask for the same thing meet at one socket, whichever jobs they belong to. The first
// starts a server, which sees all of them as a [Host]. The server lives only as long as it has tasks, so nothing remains of a job that was
// killed.
//
// The job of that first task is the server's founder. If it has several hosts, their servers form a [Group]. The one on the first host runs a
// hub, and publishes the hub's port and the job's token in a file that only the user can read (group.go). All servers then take the same
// steps, and end each with an [Exchange], which is a barrier that carries a value or an error from every host to all. A server is in one
// group at most. It answers for other jobs that it is busy, and their hosts then do without a group.
//
// Launchers kill what a job leaves behind, and that includes the server that the job has founded. So either the other tasks can start a
// successor ([Handover]), or a task of the founder stays until the end (policy.go).
package run

// Package join is goosefs join and goosefs leave, which make a host part of a cluster under systemd, and take it out again.
//
//	setup.go       what the flags ask of this host, and the checks of it
//	stored.go      the checks against journal, cache and cluster
//	ports.go       the check of ports
//	site.go        the block of the properties file that belongs to join
//	files.go       the units, and which of them a change concerns
//	tls.go         the host's certificate, and its mode of TLS
//	mend.go        certificates that a wrong token or list has left
//	clock.go       clocks that differ
//	restore.go     starting the masters from a backup
//	obstacles.go   why masters that run do not come together
//	foreground.go  the processes that were started by hand
//	join.go        the order of all that
//	start.go       starting units, and saying what they wait for
//	quorum.go      adding this host's master, in place of a dead one
//	leave.go       the reverse
//
// All checks come before the first change. Every later step can be repeated, so running the command again completes one that was interrupted.
package join

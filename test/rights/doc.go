// Package rights tests that every way to the files obeys the same permissions: mount, command, proxy, job and time to live. The oracle is
// the kernel, on a local folder with the same owners, modes and access control lists.
package rights

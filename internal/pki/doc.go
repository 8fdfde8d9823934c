// Package pki is the certificates of a cluster: what they name, the authority that issues them, and the folder in which a host
// keeps its own.
//
// A certificate names a role and a user, and no host: its subject has the organization goosefs:ROLE and the user as its common
// name (but see [Name.Stored]). So it holds wherever its process runs, and any authority can issue one.
//
// A renewal keeps the key, so it replaces one file, and processes that share a [Folder] need no lock. A revocation is by name and
// time, so it also covers renewals of which nobody kept a list. A [Token] is signed with the authority's key, so masters store
// nothing for it. A cluster token comes before the authority, and masters store its secret (cluster_token.go).
//
// How do revocations survive a restore? Masters sign them, hosts keep the statement, and return it to masters that know less (statement.go,
// roles/certs/witness.go, roles/master/revocations.go).
package pki

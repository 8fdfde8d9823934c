// Package auth is who calls: GooseFS's authentication, which is SASL over gRPC, on both sides.
//
// A client that opens a connection calls authenticate, a stream, and says who it is (mechanism PLAIN: the name of a user,
// and a password that nobody looks at) and by which id its channel will be known. The server answers SUCCESS, and from then
// on every call that carries that id in its metadata is the user's, over whatever connection it comes. The session lasts as
// long as the stream: both sides keep it open, and neither says anything more on it.
//
// A server has a [Gate]: the service, and interceptors that find the session of a call and put its [Identity] into the
// context. A client has a [Login], which dials connections that authenticate by themselves, and again when the server was
// started anew.
//
// # Verified callers
//
// A session is only a claim. The proof comes with the connection: a certificate, a host's voucher for its user, or the owner of the other
// socket, as the kernel of this host or of another host of the cluster names it (origin.go).
// identify.go decides from both who makes a call, and whether the caller is limited.
//
// # Calls for a user
//
// The S3 proxy calls for the owners of access keys, and a master for the visitors of its console, with those users' rights (act_for.go).
//
// # Without a session
//
// Official clients look for the leader and list the workers on channels that never authenticate, so masters answer these
// calls to everybody. Workers take a WriteBlock whose session is lost (Options.Lost), because these clients do not
// authenticate again for it. The journal's port has no SASL.
//
// # Decisions
//
//   - How is a caller identified? By a certificate or by the kernel of its host. Only in a named network does the name that it gives count (identify.go).
//   - What does a visitor of the console see? The master makes each call with the visitor's rights. The console then removes the names that
//     some calls tell every user (act_for.go, roles/internal/console/names.go).
package auth

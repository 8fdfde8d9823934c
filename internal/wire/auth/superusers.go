package auth

import (
	"fmt"
	"path"
	"slices"

	"goosefs/internal/pki"
)

// Superusers are those who may do everything: one user, and the members of a group.
type Superusers struct {
	User   string
	Group  string // empty: none
	Groups *Groups
}

// Has says whether a user is one of them. Nobody, "", is not.
func (s Superusers) Has(user string) bool {
	return user != "" && (user == s.User || s.Group != "" && slices.Contains(s.Groups.Of(user), s.Group))
}

// Include says whether no permission of a file stops the caller. None stops a master, a worker or a host that mounts.
func (s Superusers) Include(id Identity) bool {
	return !id.Limited && (id.Role != Client || id.Host || id.isRoot() || s.Has(id.User))
}

const (
	root = "root"

	// Nobody is the user of an unverified caller that gives no name, or a superuser's.
	Nobody = "nobody"
)

// Settle applies these superusers to a limited caller. A verified one that is a superuser has no limits. An unverified one must
// not own what superusers own.
func (s Superusers) Settle(id Identity) Identity {
	switch {
	case !id.Limited:
	case id.Verified():
		id.Limited = !s.Has(id.User) || id.confined()
	case id.User == "" || id.User == root || s.Has(id.User):
		id.User = Nobody
	}
	return id
}

// Explain says why a caller may not call a method that is for a role or, if that is [Client], for superusers.
func (s Superusers) Explain(id Identity, method string, r Role) string {
	name := path.Base(method)
	switch {
	case id.Limited && !id.Verified():
		return fmt.Sprintf("Permission denied: user=%s is not verified, and %s needs a certificate of the cluster", id.User, name)
	case id.Host && !id.Admin && r == Client:
		return fmt.Sprintf("Permission denied: %s is for superusers, and the host %s only mounts: call it on a master's host, or join %[2]s with a token of goosefs token --valid 1h --admin", name, id.Peer)
	case id.Voucher != pki.Name{}:
		return fmt.Sprintf("Permission denied: user=%s is not a superuser, and %s is for those: call it with sudo on a master's host", id.User, name)
	case id.Proof == ByCertificate && !id.ActsAs(r):
		return fmt.Sprintf("Permission denied: %s needs the certificate of a %v, and that of %s is a %v's", name, r, id.Peer, id.Role)
	case id.Role == Worker:
		return fmt.Sprintf("Permission denied: %s is for superusers, and the certificate of %s is a worker's: call it on a master's host, or with the certificate of %s", name, id.Peer, s.User)
	case r == Client:
		return fmt.Sprintf("Permission denied: user=%s is not a superuser, and %s is for those: call it as %s, or put the user into the group %s", id.User, name, s.User, s.Group)
	}
	return s.Refusal(id.User, method)
}

// Refusal says why a user, who is none of them, may not call a method.
func (s Superusers) Refusal(user, method string) string {
	name := path.Base(method)
	return fmt.Sprintf("Permission denied: user=%s is not a superuser, and %s is for those: call it, or run the worker, as %s, or put the user into the group %s", user, name, s.User, s.Group)
}

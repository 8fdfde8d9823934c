package auth

import (
	"context"
	"fmt"
	"os"
	"os/user"
	"strconv"
	"strings"

	"goosefs/internal/host"
	"goosefs/internal/pki"
)

// Scheme is how callers say who they are.
type Scheme int

const (
	NOSASL Scheme = iota // not at all
	SIMPLE               // by name
)

// String is the scheme's name in a configuration.
func (s Scheme) String() string {
	if s == SIMPLE {
		return "SIMPLE"
	}
	return "NOSASL"
}

// ParseScheme reads the name of a scheme, in any case.
func ParseScheme(name string) (Scheme, error) {
	for _, s := range []Scheme{NOSASL, SIMPLE} {
		if strings.EqualFold(name, s.String()) {
			return s, nil
		}
	}
	return NOSASL, fmt.Errorf("authentication %q: want NOSASL or SIMPLE", name)
}

// Identity is who makes a call.
type Identity struct {
	User string // whose rights count, and who owns what the call creates
	By   string // who asked to be taken for User: User himself, or somebody whom the rules allow it

	Proof Proof  // how the server knows who is at the other end of the connection
	Role  Role   // [Client], unless a certificate names another
	Peer  string // the user that the kernel or the certificate names; empty if there is no proof. See also [Login.For]
	UID   uint32 // the number of Peer on this host, if Proof is [ByKernel]

	// Voucher is the host that vouches for Peer, whom its kernel has named; zero if none does.
	Voucher pki.Name

	// Limited says that the caller is not one of those who run the cluster. Whether or not permissions are enabled, it is no
	// superuser, does not administrate, and is neither a worker nor a master.
	Limited bool

	// Host says that the certificate is that of a host that only mounts, and Peer the name of that host. Its Role is [Client]. Like a
	// worker it uses all files, unless it is Limited. Whatever user it names, it administers only if its certificate says so, as Admin does.
	Host, Admin bool
}

// MayAdminister says whether the caller's proof allows administration. While permissions are on, it must also be a superuser.
func (id Identity) MayAdminister() bool {
	return !id.Limited && id.Role != Worker && (!id.Host || id.Admin)
}

// ActsAs says whether the caller may take a role in the cluster. A master's certificate also serves the worker beside it.
func (id Identity) ActsAs(r Role) bool {
	return r == Client || !id.Limited && (id.Proof != ByCertificate || id.Role >= r)
}

// confined says that the caller stays limited, whoever it is. Only a master's host vouches for a superuser: others would gain by it.
func (id Identity) confined() bool { return id.Voucher != pki.Name{} && id.Voucher.Role != pki.Master }

// Neighbor says whether the caller is another user of the server's host, or of a host that vouches. It must gain no file of the server's host.
func (id Identity) Neighbor() bool { return id.Limited && id.Proof == ByKernel }

// isRoot says whether the caller is proved to be root and names no other user, as mounts do. It could name any.
func (id Identity) isRoot() bool { return id.Verified() && id.Peer == root && id.User == root }

// Verified says whether the server has more than the caller's word.
func (id Identity) Verified() bool { return id.Proof != Unverified }

// Proof is how a caller is verified.
type Proof int

const (
	Unverified    Proof = iota // not at all: the name is what the caller said
	ByKernel                   // a kernel names the owner of the caller's socket: this host's, or that of a host that vouches
	ByCertificate              // by a certificate of the cluster's authority
)

// String is the proof's name in logs.
func (p Proof) String() string {
	switch p {
	case ByKernel:
		return "KERNEL"
	case ByCertificate:
		return "CERTIFICATE"
	}
	return "UNVERIFIED"
}

// Role is the part that a caller has in a cluster.
type Role int

const (
	Client Role = iota
	Worker
	Master
)

// String is the role's name in certificates and messages.
func (r Role) String() string {
	switch r {
	case Worker:
		return "worker"
	case Master:
		return "master"
	}
	return "client"
}

type identityKey struct{}

// With gives the context of a call that id makes.
func With(ctx context.Context, id Identity) context.Context {
	return context.WithValue(ctx, identityKey{}, id)
}

// Of is who makes the call with this context. ok is false if nobody knows.
func Of(ctx context.Context) (id Identity, ok bool) {
	id, ok = ctx.Value(identityKey{}).(Identity)
	return id, ok
}

// ProcessUser is the user that this process runs as: his name, or his number if he has none.
func ProcessUser() string {
	if u, err := user.Current(); err == nil && u.Username != "" {
		return u.Username
	}
	if name := os.Getenv("USER"); name != "" {
		return name
	}
	uid := strconv.Itoa(os.Getuid())
	if name, err := host.UserName(uid); err == nil {
		return name
	}
	return uid
}

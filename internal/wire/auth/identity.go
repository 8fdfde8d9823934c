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
// identity.go decides from both who makes a call, and whether the caller is limited.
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
// # Admission
//
// A [Limiter] bounds what one user may have of a server (limits.go). [OwnerNetwork] keeps a cluster to the user who runs it
// (owner_only.go), and a [Desk] admits the visitors of a console (visitors.go).
//
// # Decisions
//
//   - How is a caller identified? By a certificate or by the kernel of its host. Only in a named network does the name that it gives count (identity.go).
//   - What does a visitor of the console see? The master makes each call with the visitor's rights. The console then removes the names that
//     some calls tell every user (act_for.go, package console).
package auth

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"os"
	"os/user"
	"path"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"goosefs/internal/host"
	"goosefs/internal/pki"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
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

// claim is what a caller says in its session; zero without one.
type claim struct {
	user string
	as   string // whose rights are wanted; empty: user's own
}

// unknown is what official clients call their user if the variable USER is not set.
const unknown = "unknown"

// identify decides who makes a call, or why the caller is refused.
//
// Those who run the cluster, and hosts that mount, may call themselves what they like. Any other verified caller is the user that the proof names.
// An unverified caller is admitted only from a named network, and is limited.
func (o Options) identify(from origin, said claim) (Identity, error) {
	if said.user == unknown && from.proof != Unverified {
		said.user = ""
	}
	id := Identity{Proof: from.proof, Role: from.role, Host: from.host, Admin: from.admin, Peer: from.user, UID: from.uid, Voucher: from.voucher, By: cmp.Or(said.user, from.user)}
	supers := Superusers{User: o.Superuser, Group: o.Supergroup, Groups: o.Groups}
	switch {
	case from.believed:
	case from.proof == Unverified:
		if !from.named && !o.Admits(from.from) {
			return Identity{}, refuseStranger(from)
		}
		id.Limited = true
	case id.Voucher != pki.Name{} && from.user == root, id.confined() && from.user == o.Superuser:
		return Identity{}, refuse("%s cannot vouch for the user %s: use sudo", id.Voucher, from.user)
	case id.confined():
		id.Limited, id.By = true, from.user
	case !from.own && !from.host && from.role == Client && from.user != root && !supers.Has(from.user):
		id.Limited, id.By = true, from.user
	}
	if said.user == "" && (from.role != Client || from.host) { // the name of a host is no user's
		id.By = cmp.Or(o.Superuser, id.By)
	}
	id.User = cmp.Or(said.as, id.By)
	if err := o.Impersonation.refusal(id.By, id.User, o.Groups.Of); err != nil {
		return Identity{}, refuse("%v", err)
	}
	return supers.Settle(id), nil
}

// Admits reports whether an address is in a named network.
func (o Options) Admits(addr netip.Addr) bool {
	return slices.ContainsFunc(o.Networks, func(n netip.Prefix) bool { return n.Contains(addr) })
}

// refuseStranger is the refusal of an unverified caller. One that may be on a host of the cluster is to try again.
func refuseStranger(from origin) error {
	network := "NETWORK"
	if from.from.IsValid() {
		network = from.from.String()
	}
	remedy := "To admit its host, run goosefs token --valid 1h > token as root on a master, and give that file to goosefs worker, fuse, proxy or join there as --token-file. " +
		"To admit only its clients, without verifying their users, start the masters with --unverified-networks " + network
	if from.doubt != nil {
		return status.Errorf(codes.Unavailable, "cannot verify the caller: no master or worker of its host answers for it (%s). %s", status.Convert(from.doubt).Message(), remedy)
	}
	return refuse("this cluster admits only its own hosts, and the caller shows no certificate. %s", remedy)
}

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

// groupsKept bounds how many users' groups are remembered: names come from outside.
const groupsKept = 10_000

// Groups tells which groups users are in, and remembers it for a while. A nil *Groups knows none.
type Groups struct {
	lookup func(user string) ([]string, error)
	keep   time.Duration

	mu struct {
		sync.Mutex
		known map[string]membership
	}
}

type membership struct {
	groups []string
	until  time.Time
}

// NewGroups makes a Groups that asks lookup, and again when an answer is older than keep. lookup gives the user's own
// group first. Users that it fails for are in none.
func NewGroups(lookup func(user string) ([]string, error), keep time.Duration) *Groups {
	g := &Groups{lookup: lookup, keep: keep}
	g.mu.known = make(map[string]membership)
	return g
}

// Of are the groups of a user, his own first. The result is shared: it is not to be modified.
func (g *Groups) Of(user string) []string {
	if g == nil {
		return nil
	}
	now := time.Now()
	g.mu.Lock()
	m, ok := g.mu.known[user]
	g.mu.Unlock()
	if ok && now.Before(m.until) {
		return m.groups
	}
	groups, err := g.lookup(user)
	if err != nil {
		groups = nil
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if len(g.mu.known) >= groupsKept {
		clear(g.mu.known)
	}
	g.mu.known[user] = membership{groups, now.Add(g.keep)}
	return groups
}

// HostGroups asks this host which groups a user is in. Groups without a name are left out.
func HostGroups(name string) ([]string, error) { return host.GroupsOf(name) }

// HostGroupIDs are the numbers of those groups.
func HostGroupIDs(name string) (ids []string, err error) {
	groups, err := HostGroups(name)
	for _, group := range groups {
		if id, err := host.GroupID(group); err == nil {
			ids = append(ids, id)
		}
	}
	return ids, err
}

// OwnGroup has every user be in one group, which has his name.
func OwnGroup(name string) ([]string, error) { return []string{name}, nil }

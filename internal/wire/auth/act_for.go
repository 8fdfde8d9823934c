package auth

import (
	"context"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"math"
	"slices"
	"strconv"
	"time"

	"goosefs/internal/host"
	"goosefs/internal/wire/pb"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
)

// principal is the user for whom a process makes its calls: the owner of an access key at the S3 proxy, or a visitor of a master's
// console. Each call names it in its metadata, and the server decides by [Options.actFor]. That gives the caller nothing: only those
// who run the cluster may name a principal, and they could give any name anyway.
type principal struct {
	Identity
	// identified says that the caller has found out all of the identity, as a server does. Otherwise it has only the User, who gets
	// the caller's proof.
	identified bool
}

// The metadata that names a principal. Released servers know both forms, and each by its own key.
const (
	userKey    = "goosefs-for-bin"     // a name
	visitorKey = "goosefs-visitor-bin" // an [Identity] as JSON; also the header by which a server confirms that it has understood
)

// mark has a call name the principal.
func (p principal) mark(ctx context.Context) context.Context {
	if !p.identified {
		return metadata.AppendToOutgoingContext(ctx, userKey, p.User)
	}
	named, _ := json.Marshal(p.Identity) // strings and numbers
	return metadata.AppendToOutgoingContext(ctx, visitorKey, string(named))
}

// principalOf is the principal that a call names; nil if it is the caller's own.
func principalOf(ctx context.Context) (*principal, error) {
	users, identities := metadata.ValueFromIncomingContext(ctx, userKey), metadata.ValueFromIncomingContext(ctx, visitorKey)
	switch {
	case len(users)+len(identities) == 0:
		return nil, nil
	case len(users)+len(identities) > 1:
		return nil, refuse("a call is made for one user at most")
	case len(users) == 1:
		return &principal{Identity: Identity{User: users[0]}}, nil
	}
	p := &principal{identified: true}
	if err := json.Unmarshal([]byte(identities[0]), &p.Identity); err != nil {
		return nil, refuse("the user that the call is made for: %v", err)
	}
	return p, nil
}

// actFor is whose rights count in a call that is made for a principal. One that is only named gets what a process of that user would,
// with a client's certificate or on this host.
func (o Options) actFor(caller Identity, p principal, uid func(user string) uint32) (Identity, error) {
	supers := Superusers{User: o.Superuser, Group: o.Supergroup, Groups: o.Groups}
	switch {
	case p.identified && !caller.ActsAs(Master):
		return Identity{}, refuse("only a master calls for a visitor of its console")
	case p.identified && !caller.Verified(): // its word proves nothing
		return supers.Settle(Identity{User: p.User, By: caller.By, Limited: p.Limited}), nil
	case p.identified:
		p.By = caller.By
		return supers.Settle(p.Identity), nil
	case caller.Limited:
		return Identity{}, refuse("user %q may not make calls for other users: run the proxy as root or as the servers' user, or with a worker's certificate", caller.User)
	}
	if err := checkName(p.User); err != nil {
		return Identity{}, refuse("the user that the call is made for: %v", err)
	}
	id := caller
	if id.User = p.User; !id.Verified() || supers.Has(p.User) {
		return id, nil
	}
	if id.Role, id.Limited = Client, true; id.Proof == ByKernel {
		id.Peer, id.UID = p.User, uid(p.User)
	}
	return id, nil
}

// actor is whose rights count in a call: those of the principal that it names, or else the caller's.
func (g *Gate) actor(ctx context.Context, caller Identity) (Identity, error) {
	p, err := principalOf(ctx)
	if p == nil {
		return caller, err
	}
	id, err := g.options.actFor(caller, *p, g.uidOf)
	if err == nil && p.identified {
		_ = grpc.SetHeader(ctx, metadata.Pairs(visitorKey, "")) // without it, a console of release 0.7 drops the answer
	}
	return id, err
}

// dialOptions have all calls of a connection made for the principal. The console needs no streams, so a visitor gets none.
func (p principal) dialOptions() []grpc.DialOption {
	unary := func(ctx context.Context, method string, req, reply any, cc *grpc.ClientConn, invoke grpc.UnaryInvoker, options ...grpc.CallOption) error {
		return invoke(p.mark(ctx), method, req, reply, cc, options...)
	}
	stream := func(ctx context.Context, desc *grpc.StreamDesc, cc *grpc.ClientConn, method string, open grpc.Streamer, options ...grpc.CallOption) (grpc.ClientStream, error) {
		switch {
		case !p.identified:
			ctx = p.mark(ctx)
		case method != pb.SaslAuthenticationService_Authenticate_FullMethodName:
			return nil, status.Error(codes.Unimplemented, "no stream is opened for a visitor of the console")
		}
		return open(ctx, desc, cc, method, options...)
	}
	return []grpc.DialOption{grpc.WithChainUnaryInterceptor(unary), grpc.WithChainStreamInterceptor(stream)}
}

// ForVisitor has a master make each call of a connection for a visitor of its console. [Login.For] is the same for a user of whom only
// the name is known.
func ForVisitor(id Identity) []grpc.DialOption { return principal{id, true}.dialOptions() }

// CheckUser refuses what cannot be the name of a user.
func CheckUser(name string) error { return checkName(name) }

// noAccount is the number of a user that this host does not have. It owns nothing.
const noAccount = math.MaxUint32 - 1

// accountOf looks up the number of a user, for [Groups] to remember it.
func accountOf(user string) ([]string, error) {
	uid, err := host.UserID(user)
	return []string{uid}, err
}

func (g *Gate) uidOf(user string) uint32 {
	for _, text := range g.accounts.Of(user) {
		if uid, err := strconv.ParseUint(text, 10, 32); err == nil {
			return uint32(uid)
		}
	}
	return noAccount
}

// everybody in a [Rule] stands for any user, or any group.
const everybody = "*"

// Rule says for whom somebody may act: users by name, and whoever is in one of the groups. "*" is all of them.
type Rule struct {
	Users, Groups []string
}

// Impersonation are the rules, by the name of who asks. Who has none acts for himself alone.
type Impersonation map[string]Rule

// refusal is why by may not act for as, or nil. groups gives the groups of a user.
func (m Impersonation) refusal(by, as string, groups func(user string) []string) error {
	rule, any := m[by]
	switch {
	case by == as || rule.allows(as, groups):
		return nil
	case !any:
		return fmt.Errorf("user %q may not act for user %q: that user may impersonate nobody; set goosefs.master.security.impersonation.%s.users or .groups on masters and workers", by, as, by)
	}
	return fmt.Errorf("user %q may not act for user %q: goosefs.master.security.impersonation.%s.users and .groups allow neither that user nor one of the user's groups", by, as, by)
}

func (r Rule) allows(as string, groups func(string) []string) bool {
	if slices.Contains(r.Users, everybody) || slices.Contains(r.Users, as) || slices.Contains(r.Groups, everybody) {
		return true
	}
	return len(r.Groups) > 0 && slices.ContainsFunc(groups(as), func(g string) bool { return slices.Contains(r.Groups, g) })
}

// GrantLife is how long a master's consent holds on a worker, be it a capability or an answer.
const GrantLife = 5 * time.Minute

// Key signs capabilities. A capability is a master's word that a user may read one version of a file for a while. The client
// shows it to workers, which then need not ask.
type Key struct {
	ID     int64
	Secret [sha256.Size]byte
}

// NewKey makes a random key.
func NewKey() (k Key) {
	var id [8]byte
	rand.Read(id[:])
	rand.Read(k.Secret[:])
	k.ID = int64(binary.BigEndian.Uint64(id[:]))
	return k
}

// Grant makes a capability.
func (k Key) Grant(user string, file int64, now time.Time) *pb.Capability {
	content, _ := proto.Marshal(&pb.Content{ // all required fields are set
		FileId: &file, User: &user, AccessMode: new(int32(pb.Bits_READ)), ExpirationTimeMs: new(now.Add(GrantLife).UnixMilli()),
	})
	return &pb.Capability{Content: content, Authenticator: k.sign(content), KeyId: &k.ID}
}

// Grants says whether c is signed with the key, and lets the user read the file now.
func (k Key) Grants(c *pb.Capability, user string, file int64, now time.Time) bool {
	var content pb.Content
	return c.GetKeyId() == k.ID && hmac.Equal(c.GetAuthenticator(), k.sign(c.GetContent())) && proto.Unmarshal(c.GetContent(), &content) == nil &&
		content.GetUser() == user && content.GetFileId() == file && now.UnixMilli() < content.GetExpirationTimeMs()
}

func (k Key) sign(content []byte) []byte {
	mac := hmac.New(sha256.New, k.Secret[:])
	mac.Write(content)
	return mac.Sum(nil)
}

package auth

import (
	"context"
	"math"
	"strconv"

	"goosefs/accounts"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
)

// forKey is the metadata in which a call names the user that it is made for, see [Login.For].
const forKey = "goosefs-for-bin"

// noAccount is the number of a user that this host does not have. It owns nothing.
const noAccount = math.MaxUint32 - 1

// CheckUser refuses what cannot be the name of a user.
func CheckUser(name string) error { return checkName(name) }

// delegate is the identity of a call that id makes for a user. Only those who run the cluster may do that, and it gives them nothing: the
// user gets what a process of that user would, with a client's certificate or on this host.
func (o Options) delegate(id Identity, user string, uid func(user string) uint32) (Identity, error) {
	if err := checkName(user); err != nil {
		return Identity{}, refuse("the user that the call is made for: %v", err)
	}
	if id.Limited {
		return Identity{}, refuse("user %q may not make calls for other users: run the proxy as root or as the servers' user, or with a worker's certificate", id.User)
	}
	if id.User = user; !id.Verified() || (Superusers{User: o.Superuser, Group: o.Supergroup, Groups: o.Groups}).Has(user) {
		return id, nil
	}
	if id.Role, id.Limited = Client, true; id.Proof == ByKernel {
		id.Peer, id.UID = user, uid(user)
	}
	return id, nil
}

// accountOf looks up the number of a user, for [Groups] to remember it.
func accountOf(user string) ([]string, error) {
	uid, err := accounts.UserID(user)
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

// callsFor has all calls of a connection made for a user.
func callsFor(user string) []grpc.DialOption {
	return []grpc.DialOption{
		grpc.WithChainUnaryInterceptor(func(ctx context.Context, method string, req, reply any, cc *grpc.ClientConn, invoke grpc.UnaryInvoker, o ...grpc.CallOption) error {
			return invoke(metadata.AppendToOutgoingContext(ctx, forKey, user), method, req, reply, cc, o...)
		}),
		grpc.WithChainStreamInterceptor(func(ctx context.Context, desc *grpc.StreamDesc, cc *grpc.ClientConn, method string, open grpc.Streamer, o ...grpc.CallOption) (grpc.ClientStream, error) {
			return open(metadata.AppendToOutgoingContext(ctx, forKey, user), desc, cc, method, o...)
		}),
	}
}

package worker

import (
	"context"
	"io/fs"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"goosefs/internal/wire/auth"
	"goosefs/internal/wire/clusterpb"
	"goosefs/internal/wire/pb"
)

func TestMastersAreAskedOnlyWithoutAGrant(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		key, asked, epoch := auth.NewKey(), 0, 0
		var answer syscall.Errno
		g := newGrants(func(context.Context, *clusterpb.CheckFileRequest) error {
			if asked++; answer != 0 {
				return &fs.PathError{Op: "access", Err: answer}
			}
			return nil
		}, func() int { return epoch })
		try := func(what, user string, file int64, write bool, c *pb.Capability, asks int, want syscall.Errno) {
			t.Helper()
			asked = 0
			err := g.allow(t.Context(), auth.Identity{User: user}, file, write, c)
			if asked != asks || (err == nil) != (want == 0) || err != nil && errnoOf(err) != want {
				t.Errorf("%s: asked %d times, %v; want %d, %v", what, asked, err, asks, want)
			}
		}
		c := key.Grant("alice", 2, time.Now())
		answer = syscall.EACCES
		try("a key of zeros", "alice", 1, false, auth.Key{}.Grant("alice", 1, time.Now()), 1, syscall.EACCES)
		try("a key that is not told yet", "alice", 2, false, c, 1, syscall.EACCES)
		follower := auth.NewKey()
		for _, k := range []auth.Key{key, follower} {
			g.learn([]*clusterpb.CapabilityKey{{Id: k.ID, Secret: k.Secret[:]}, {}}, epoch)
		}
		try("another master's capability", "alice", 3, false, follower.Grant("alice", 3, time.Now()), 0, 0)
		try("a key without a secret", "alice", 1, false, auth.Key{}.Grant("alice", 1, time.Now()), 1, syscall.EACCES)
		answer = 0
		try("the first", "alice", 1, false, nil, 1, 0)
		answer = syscall.EACCES
		try("again", "alice", 1, false, nil, 0, 0)
		try("a capability", "alice", 2, false, c, 0, 0)
		try("to write", "alice", 1, true, nil, 1, syscall.EACCES)
		try("to write with a capability", "alice", 2, true, c, 1, syscall.EACCES)
		try("another user", "bob", 1, false, nil, 1, syscall.EACCES)
		try("another user's capability", "bob", 2, false, c, 1, syscall.EACCES)
		epoch++
		try("in another cluster", "alice", 1, false, nil, 1, syscall.EACCES)
		try("a capability of another cluster", "alice", 2, false, c, 1, syscall.EACCES)
		epoch--
		time.Sleep(auth.GrantLife)
		try("late", "alice", 1, false, nil, 1, syscall.EACCES)
		try("an expired capability", "alice", 2, false, c, 1, syscall.EACCES)
		time.Sleep(keyKept)
		try("an old key", "alice", 2, false, key.Grant("alice", 2, time.Now()), 1, syscall.EACCES)
		answer = syscall.ECONNREFUSED
		try("no master", "alice", 1, false, nil, 1, syscall.ETIMEDOUT)
		answer = syscall.ENOENT
		try("a version that is gone", "alice", 1, false, nil, 1, syscall.ESTALE)
	})
}

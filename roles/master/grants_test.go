package master_test

import (
	"context"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"sync"
	"syscall"
	"testing"
	"time"

	"goosefs/internal/client"
	"goosefs/internal/wire/auth"
	"goosefs/internal/wire/clusterpb"
	"goosefs/roles/master"
	"goosefs/test/rolestest"
	"goosefs/test/wait"
)

// A list is no way around permissions, or around the audit log.
func TestEachQueuedChangeIsCheckedAndAudited(t *testing.T) {
	t.Parallel()
	q, ctx, log := newQuorum(t), t.Context(), filepath.Join(t.TempDir(), "audit.log")
	q.start(0, func(o *master.Options) {
		o.AuditFile, o.Permissions, o.User = log, true, "boss"
		o.Auth = auth.Options{Scheme: auth.SIMPLE, Groups: auth.NewGroups(func(string) ([]string, error) { return nil, nil }, time.Minute)}
	}, 0)
	boss, err := client.New(client.Config{Masters: []string{address(0)}, Network: q.net.Host("client"), Login: auth.Login{Scheme: auth.SIMPLE, User: "boss"}})
	must(t, err)
	defer boss.Close()
	conn, err := auth.Login{Scheme: auth.SIMPLE, User: "bob"}.Dial(q.net.Host("client"), address(0))
	must(t, err)
	defer conn.Close()
	must(t, boss.Mkdir(ctx, "/open", client.MkdirOptions{Mode: 0o777}))
	must(t, boss.Mkdir(ctx, "/closed", client.MkdirOptions{Mode: 0o755}))
	must(t, boss.Touch(ctx, "/closed/f"))
	reserve := func() int64 {
		id, err := boss.Reserve(ctx)
		must(t, err)
		return id.ID
	}
	free := func(p string) *clusterpb.Place {
		return &clusterpb.Place{Path: p, Directory: stat(t, boss, filepath.Dir(p)).ID}
	}
	file := free("/closed/f")
	file.File = stat(t, boss, "/closed/f").FileNumber()
	file.Version = file.File
	submit := func(queue uint64, c *clusterpb.QueuedChange) *clusterpb.QueueState {
		c.Sequence, c.TimeMs = 1, time.Now().UnixMilli()
		list := &clusterpb.ChangeList{Queue: queue, Number: 1, Changes: []*clusterpb.QueuedChange{c}, Trees: []string{"/closed"}}
		state, err := clusterpb.NewQueuesClient(conn).Submit(ctx, list)
		must(t, err)
		return state
	}
	mode := new(uint32(0o777))
	for i, c := range []*clusterpb.QueuedChange{
		{Kind: clusterpb.QueuedChange_MKDIR, At: free("/closed/new"), Id: reserve(), Mode: mode},
		{Kind: clusterpb.QueuedChange_CREATE, At: free("/closed/new"), Id: reserve(), Mode: mode},
		{Kind: clusterpb.QueuedChange_SYMLINK, At: free("/closed/new"), Id: reserve(), Mode: mode, Target: "f"},
		{Kind: clusterpb.QueuedChange_WRITE, At: file, Id: reserve(), Content: []byte("x")},
		{Kind: clusterpb.QueuedChange_WITHHOLD, At: file},
		{Kind: clusterpb.QueuedChange_ATTRIBUTES, At: file, Mode: mode},
		{Kind: clusterpb.QueuedChange_ATTRIBUTES, At: file, Owner: new("bob")},
		{Kind: clusterpb.QueuedChange_RENAME, At: file, To: free("/open/f")},
		{Kind: clusterpb.QueuedChange_REMOVE, At: file},
	} {
		state := submit(uint64(i+1), c)
		if errno := syscall.Errno(state.GetRefusal().GetErrno()); errno != syscall.EACCES && errno != syscall.EPERM || len(state.GetTrees()) > 0 {
			t.Errorf("%v: %v", c, state)
		}
	}
	state := submit(99, &clusterpb.QueuedChange{Kind: clusterpb.QueuedChange_MKDIR, At: free("/open/d"), Id: reserve(), Mode: mode, Owner: new("boss")})
	if owner := stat(t, boss, "/open/d").Owner; state.GetApplied() != 1 || len(state.GetTrees()) > 0 || owner != "bob" {
		t.Errorf("%v; the directory is of %s", state, owner)
	}
	wantNames(t, boss, "/closed", false, "f")
	q.stop(0)

	text, err := os.ReadFile(log)
	must(t, err)
	for _, line := range []string{`succeeded=true.*bob.*cmd=mkdirs\tsrc=/open/d\t`, `allowed=false.*bob.*cmd=rename\tsrc=/closed/f\tdst=/open/f\t`} {
		if !regexp.MustCompile(line).Match(text) {
			t.Errorf("no line %s in:\n%s", line, text)
		}
	}
}

// askingMount looks at a directory before it acknowledges a push, as a mount does that has it open.
type askingMount struct {
	changeLog
	fs  *client.FS
	dir string
}

func (m *askingMount) Settle(ctx context.Context) {
	_, _ = m.fs.Stat(ctx, m.dir, client.StatOptions{})
}

// A grant waits for the other mounts. If one of them needs the tree for its answer, the grant must not wait for its own recall.
func TestRecallEndsTheAnnouncementOfAGrant(t *testing.T) {
	t.Parallel()
	c := rolestest.Start(t, rolestest.Options{Masters: 1, Workers: 1})
	ctx, stop := context.WithCancel(client.WithDefaultWriteType(t.Context(), client.AsyncThrough))
	var running sync.WaitGroup
	defer running.Wait()
	defer stop()
	holder, ofHolder, other := c.Client(), &changeLog{}, &askingMount{fs: c.Client(), dir: "/d"}
	queues := clusterpb.NewQueuesClient(holder.OrderBehind(nil))
	must(t, holder.Mkdir(ctx, "/d", client.MkdirOptions{}))
	running.Go(func() { _ = hearAll(ctx, holder, 1, ofHolder) })
	running.Go(func() { _ = hearAll(ctx, other.fs, 2, other) })
	for _, l := range []*changeLog{ofHolder, &other.changeLog} {
		wait.Until(t, "the stream is up", l.has(func() bool { return l.up }))
	}
	state, err := queues.Submit(ctx, &clusterpb.ChangeList{Queue: 1, Number: 1, Trees: []string{"/d"}})
	must(t, err)
	if !slices.Equal(state.GetTrees(), []string{"/d"}) || !slices.Equal(state.GetRecalled(), []string{"/d"}) {
		t.Fatalf("the tree is not granted and recalled: %v", state)
	}
	state, err = queues.Submit(ctx, &clusterpb.ChangeList{Queue: 1, Number: 2})
	if must(t, err); state.GetNumber() != 2 || len(state.GetTrees()) > 0 {
		t.Errorf("after its release: %v", state)
	}
}

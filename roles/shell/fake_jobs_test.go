package shell

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"goosefs/internal/client"
	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"

	"github.com/cockroachdb/datadriven"
)

// StartLoad starts a job that takes two looks until it has ended.
func (f *fakeCluster) StartLoad(_ context.Context, p string, o client.LoadOptions) (client.Job, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if _, err := f.lookupLocked("startLoad", p); err != nil {
		return client.Job{}, err
	}
	f.mu.calls = append(f.mu.calls, fmt.Sprintf("load %s: sync %v, replicas %d, files %d, batch %d, bandwidth %d, over capacity %v, atomic %v, expires %v",
		p, o.Sync, o.Replicas, o.Files, o.Batch, o.Bandwidth, o.OverCapacity, o.Atomic, o.Expires))
	if o.Only != nil {
		f.mu.calls = append(f.mu.calls, fmt.Sprintf("only %q on %q", o.Only.Paths, o.Only.Hosts))
	}
	f.mu.clock = f.mu.clock.Add(1e9)
	j := client.Job{ID: f.mu.clock.UnixMilli(), Name: "Load", Path: p, Description: "LoadConfig{path=" + p + "}", Created: f.mu.clock, Changed: f.mu.clock, Status: "CREATED"}
	f.mu.jobs = append(f.mu.jobs, j)
	return j, nil
}

// StartCopy starts a job that takes two looks, too.
func (f *fakeCluster) StartCopy(_ context.Context, src, dst string, o client.CopyOptions) (client.Job, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if _, err := f.lookupLocked("startCopy", src); err != nil {
		return client.Job{}, err
	}
	f.mu.calls = append(f.mu.calls, fmt.Sprintf("copy %s to %s: sync %v, move %v, files %d, batch %d, bandwidth %d, type %d, default %d",
		src, dst, o.Sync, o.Move, o.Files, o.Batch, o.Bandwidth, o.Type, o.Default))
	f.mu.clock = f.mu.clock.Add(1e9)
	j := client.Job{ID: f.mu.clock.UnixMilli(), Name: "Migrate", Path: src, Target: dst, Created: f.mu.clock, Changed: f.mu.clock, Status: "CREATED"}
	if o.Move {
		j.Name = "Move"
	}
	j.Description = j.Name + "Config{source=" + src + ", destination=" + dst + "}"
	f.mu.jobs = append(f.mu.jobs, j)
	return j, nil
}

func (f *fakeCluster) StartPersist(_ context.Context, p string, o client.PersistOptions) (client.Job, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if _, err := f.lookupLocked("startPersist", p); err != nil {
		return client.Job{}, err
	}
	f.mu.calls = append(f.mu.calls, fmt.Sprintf("persist %s: files %d, batch %d, bandwidth %d", p, o.Files, o.Batch, o.Bandwidth))
	f.mu.clock = f.mu.clock.Add(1e9)
	j := client.Job{ID: f.mu.clock.UnixMilli(), Name: "Persist", Path: p, Description: "PersistConfig{path=" + p + "}", Created: f.mu.clock, Changed: f.mu.clock, Status: "CREATED"}
	f.mu.jobs = append(f.mu.jobs, j)
	return j, nil
}

func (f *fakeCluster) jobLocked(id int64) (*client.Job, error) {
	for i := range f.mu.jobs {
		if f.mu.jobs[i].ID == id {
			return &f.mu.jobs[i], nil
		}
	}
	return nil, faultf("job", "", syscall.ENOENT, "Job %d does not exist.", id)
}

func (f *fakeCluster) Job(_ context.Context, id int64) (client.Job, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	j, err := f.jobLocked(id)
	if failed := f.mu.fails["job /"]; failed != nil {
		err = failed
	}
	if err != nil {
		return client.Job{}, err
	}
	switch j.Status {
	case "CREATED":
		j.Status, j.Tasks = "RUNNING", []*clusterpb.JobTask{{Worker: "hbase-worker-0", Pieces: 1, Bytes: 100, Pending: 2}}
		for _, p := range f.belowLocked(j.Path) {
			if i := f.mu.nodes[p]; !i.Dir {
				j.TotalFiles++
				j.TotalBytes += i.Length
			}
		}
	case "RUNNING":
		if !f.mu.jobsRun {
			f.finishLocked(j)
		}
	}
	return *j, nil
}

// finishLocked does what a job is about.
func (f *fakeCluster) finishLocked(j *client.Job) {
	j.Status, j.Counted = "COMPLETED", true
	for _, p := range f.belowLocked(j.Path) {
		i := f.mu.nodes[p]
		err := f.mu.fails["load "+p]
		switch {
		case i.Dir:
		case j.Target != "" && err == nil:
			j.Files++
			j.Bytes += i.Length
		case err != nil:
			j.Failed++
			j.Failures = append(j.Failures, &clusterpb.JobFailure{Path: p, Reason: err.Error()})
		case j.Name == "Persist" && i.Persistence != "PERSISTED":
			i.Persistence = "PERSISTED"
			j.Files++
			j.Bytes += i.Length
		case f.shownLocked(i).Percent == 100 || j.Name == "Persist":
			j.CachedFiles++
			j.CachedBytes += i.Length
		default:
			f.cache(i, len(i.Blocks))
			j.Files++
			j.Bytes += i.Length
		}
	}
}

func (f *fakeCluster) Jobs(context.Context) ([]client.Job, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.mu.jobs, f.mu.fails["jobs /"]
}

func (f *fakeCluster) CancelJob(_ context.Context, id int64) (client.Job, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	j, err := f.jobLocked(id)
	if err != nil {
		return client.Job{}, err
	}
	if !j.Ended() {
		j.Status = "CANCELED"
	}
	return *j, nil
}

// Feed has some changes after the cursor "1", and is then interrupted.
func (f *fakeCluster) Feed(_ context.Context, path string, o client.FeedOptions) iter.Seq2[client.FeedBatch, error] {
	at := time.Unix(1e9, 0)
	return func(yield func(client.FeedBatch, error) bool) {
		if o.Cursor == "0" {
			yield(client.FeedBatch{}, faultf("watch", path, syscall.ERANGE, "The cursor 0 is too old"))
			return
		}
		_ = yield(client.FeedBatch{Cursor: "1"}, nil) && yield(client.FeedBatch{Cursor: "6", Warning: "the source is down", Changes: []client.FeedChange{
			{Cursor: "2", Kind: "create", Path: path + "/two\nlines", Time: at, FromSource: true},
			{Cursor: "3", Kind: "rename", From: path + "/a", Path: path + "/b", Dir: true, Time: at},
			{Cursor: "4", Kind: "create", Path: path + "/d", Dir: true, Populated: true, Time: at},
			{Cursor: "5", Kind: "write", Path: path + "/f", Length: 7, Time: at},
		}}, nil) && yield(client.FeedBatch{}, context.Canceled)
	}
}

type fakeChange struct {
	client.LoggedChange
	mount   string
	stopped bool
}

// pendLocked is the directive
//
//	pending mount=M path=P [kind=K] [from=P] [bytes=N] [age=SECONDS] [parked=WHY] [stopped]   with the reason below
func (f *fakeCluster) pendLocked(t *testing.T, d *datadriven.TestData) {
	c, age := fakeChange{stopped: d.HasArg("stopped")}, 0
	c.Kind, c.Reason = "put", d.Input
	for key, into := range map[string]any{"mount": &c.mount, "path": &c.Path, "kind": &c.Kind, "from": &c.From, "bytes": &c.Bytes, "age": &age, "parked": &c.Parked} {
		if d.HasArg(key) {
			d.ScanArgs(t, key, into)
		}
	}
	c.Age = time.Duration(age) * time.Second
	f.mu.pending = append(f.mu.pending, c)
}

func (c fakeChange) below(p string) bool {
	return c.Path == p || strings.HasPrefix(c.Path, join(p, ""))
}

func (f *fakeCluster) Backlog(_ context.Context, p string, most int) (b client.Backlog, err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, c := range f.mu.pending {
		if !c.below(p) {
			continue
		}
		i := slices.IndexFunc(b.Mounts, func(m client.MountBacklog) bool { return m.Path == c.mount })
		if i < 0 {
			i, b.Mounts = len(b.Mounts), append(b.Mounts, client.MountBacklog{Path: c.mount})
		}
		m := &b.Mounts[i]
		m.Changes, m.Bytes, m.Oldest, m.Reason = m.Changes+1, m.Bytes+c.Bytes, max(m.Oldest, c.Age), cmp.Or(m.Reason, c.Reason)
		switch {
		case c.stopped:
			m.Stopped, c.Reason = true, ""
		case c.Parked != "":
			m.Parked++
		case c.Reason != "":
			m.Failing++
		}
		if len(b.Changes) < most {
			b.Changes = append(b.Changes, c.LoggedChange)
		}
	}
	return b, nil
}

// take removes the pending changes that which picks.
func (f *fakeCluster) take(which func(fakeChange) bool) (taken []client.LoggedChange) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.mu.pending = slices.DeleteFunc(f.mu.pending, func(c fakeChange) bool {
		if which(c) {
			taken = append(taken, c.LoggedChange)
		}
		return which(c)
	})
	return taken
}

// Drain stores the changes that have no reason to stay.
func (f *fakeCluster) Drain(ctx context.Context, p string, patience time.Duration, progress func(client.Backlog)) error {
	f.take(func(c fakeChange) bool { return c.below(p) && c.Reason == "" })
	left, _ := f.Backlog(ctx, p, 0)
	all := left.Total()
	if all.Changes == 0 {
		return nil
	}
	progress(left)
	if all.Failing == all.Changes && patience < 0 {
		<-ctx.Done()
		return ctx.Err()
	}
	return &client.StuckError{Path: p, Left: left}
}

func (f *fakeCluster) Unstored(context.Context, string) (client.Unstored, error) {
	return client.Unstored{}, nil
}

func (f *fakeCluster) Dropped(context.Context, wire.DroppedQuery) (wire.DroppedFiles, error) {
	return nil, nil
}

func (f *fakeCluster) Resolve(_ context.Context, p string, _ client.Keep) ([]client.LoggedChange, int64, error) {
	decided := f.take(func(c fakeChange) bool { return c.below(p) && c.Parked != "" })
	return decided, int64(len(decided)), nil
}

func (f *fakeCluster) DiscardMount(ctx context.Context, p string) (changes, bytes int64, err error) {
	b, err := f.Backlog(ctx, p, 0)
	if err != nil {
		return 0, 0, err
	}
	if err := f.Unmount(ctx, p); err != nil && f.DeleteNamespace(ctx, p[1:]) != nil {
		return 0, 0, err
	}
	f.take(func(c fakeChange) bool { return c.mount == p })
	return b.Total().Changes, b.Total().Bytes, nil
}

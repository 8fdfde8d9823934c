package shell

import (
	"context"
	"fmt"
	"syscall"

	"goosefs/internal/client"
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
		j.Status, j.Tasks = "RUNNING", []client.JobTask{{Worker: "hbase-worker-0", Pieces: 1, Bytes: 100, Pending: 2}}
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
			j.Failures = append(j.Failures, client.JobFailure{Path: p, Reason: err.Error()})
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

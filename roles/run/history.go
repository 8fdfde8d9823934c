package run

import (
	"os"
	"path/filepath"
	"time"

	"goosefs/internal/wire"
)

const (
	// lateWithin is how long a task looks for other hosts if its job has had a run here without it. Those have probably ended.
	lateWithin  = 3 * time.Second
	historyKept = 24 * time.Hour
)

// History is a folder of this host that notes which tasks of which jobs have run. The hosts of a job need not run goosefs equally often, and
// a task may come after its job's cache has ended. Once the hosts have met, the absence of some is therefore no error.
type History string

func (h History) files(r Request) (job, rank string) {
	name := r.Job + "\x00" + r.Topic
	return filepath.Join(string(h), digest(name)), filepath.Join(string(h), digest(name+"\x00"+r.Rank))
}

// Adjust returns the request of a task in the light of its job's earlier runs.
func (h History) Adjust(r Request) Request {
	job, rank := h.files(r)
	if _, err := os.Stat(job); err != nil {
		return r
	}
	if _, err := os.Stat(rank); err != nil {
		r.Timeout = min(r.Timeout, lateWithin)
	}
	r.Optional = true
	return r
}

// Note records a task whose program starts, and forgets old ones. If that fails, later runs of the job need all its hosts.
func (h History) Note(r Request) {
	if !r.Unique || r.Size == 1 || os.MkdirAll(filepath.Dir(string(h)), 0o700) != nil || wire.PrivateFolder(string(h)) != nil {
		return
	}
	entries, _ := os.ReadDir(string(h))
	for _, e := range entries {
		if info, err := e.Info(); err == nil && info.Size() == 0 && len(e.Name()) == len(digest("")) && time.Since(info.ModTime()) > historyKept {
			os.Remove(filepath.Join(string(h), e.Name()))
		}
	}
	job, rank := h.files(r)
	os.WriteFile(job, nil, 0o600)
	os.WriteFile(rank, nil, 0o600)
}

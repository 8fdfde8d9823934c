package metastore

import (
	"syscall"

	"goosefs/metastore/metapb"
)

// StartJob starts a job on what is at and below a path. Its Result has the Job.
type StartJob struct {
	Header
	Kind    JobKind
	Path    string
	Options JobOptions
}

// Encode is the command as the log holds it.
func (c StartJob) Encode() []byte { return encode(c) }

func (c StartJob) name() string { return "startjob" }

func (c StartJob) fill(m *metapb.Command) {
	m.Body = &metapb.Command_StartJob{StartJob: &metapb.StartJob{Kind: metapb.JobKind(c.Kind), Path: c.Path, Options: jobOptionsRecord(c.Options)}}
}

func startJobOf(h Header, m *metapb.StartJob) StartJob {
	return StartJob{Header: h, Kind: JobKind(m.Kind), Path: m.Path, Options: jobOptionsOf(m.Options)}
}

func (c StartJob) apply(t *tree) (*Result, error) {
	f, err := t.existing(c.name(), c.Path)
	if err != nil {
		return nil, err
	}
	id, unfinished := max(c.Time, 1), 0
	for _, j := range t.s.mu.jobs {
		id = max(id, j.ID+1)
		if j.Status == JobUnfinished {
			unfinished++
		}
	}
	if unfinished >= jobsMost {
		return nil, errorf(c.name(), f.path, syscall.EAGAIN, "%d jobs have not ended: wait for some, or cancel them", unfinished)
	}
	t.setJob(Job{ID: id, Kind: c.Kind, Path: f.path, Options: c.Options, User: c.User, Created: c.Time})
	return &Result{Path: f.path, Job: id}, nil
}

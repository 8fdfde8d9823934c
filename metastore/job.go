package metastore

import (
	"cmp"
	"maps"
	"reflect"
	"slices"
	"syscall"

	"goosefs/metastore/metapb"

	"go.etcd.io/bbolt"
)

// Job is work on a tree that the leader does step by step. What is done is in the log, so that another leader goes on with it.
type Job struct {
	ID      int64 // about when it was started, in ms since 1970
	Kind    JobKind
	Path    string
	Options JobOptions
	User    string // who started it
	Created int64  // ms since 1970, as Changed
	Changed int64
	Status  JobStatus
	Reason  string // why it failed, or was canceled

	Progress JobProgress
}

// JobKind is what a job does with its tree.
type JobKind int

const (
	LoadJob = JobKind(metapb.JobKind_LOAD) // caches files
	CopyJob = JobKind(metapb.JobKind_COPY) // copies them to another path
	MoveJob = JobKind(metapb.JobKind_MOVE) // does that, and removes them

	PersistJob = JobKind(metapb.JobKind_PERSIST) // writes them to the under file system
)

// JobStatus is whether a job has ended, and how.
type JobStatus int

const (
	JobUnfinished = JobStatus(metapb.JobStatus_UNFINISHED)
	JobCompleted  = JobStatus(metapb.JobStatus_COMPLETED)
	JobFailed     = JobStatus(metapb.JobStatus_FAILED)
	JobCanceled   = JobStatus(metapb.JobStatus_CANCELED)
)

// JobOptions say how a job is done. Zero is no limit.
type JobOptions struct {
	Replicas     int32 // workers that are to hold each file
	Files        int32 // at work at once
	Batch        int32 // files in one order to a worker
	Bandwidth    int64 // bytes a second
	MaxAge       int64 // ms: how old what is known of the under file system may be; negative: any age
	OverCapacity bool  // it goes on if there is more than the workers can hold
	Atomic       bool  // the first failure ends it
	Expires      int64 `pb:"ExpiresMs"` // ms after its beginning that it may take

	List  string // of the paths to load, encoded by internal/wire/paths; empty: all
	Hosts string // of the workers to load on, separated by commas; empty: any

	Target       string      // path of the copy
	Write        WritePolicy `pb:"WriteType"`        // of copies, wherever they are
	DefaultWrite WritePolicy `pb:"DefaultWriteType"` // of copies for which no namespace has a policy
	Umask        uint32      // permission bits that copies do not get
}

// JobProgress is about all files up to Cursor, in the order of the tree: a directory's children by name, and what is below each
// before the next. Files behind it may be at work, or done.
type JobProgress struct {
	Cursor                   string // path of the last file
	Files, Bytes             int64  // that the job cached, or copied
	CachedFiles, CachedBytes int64  // that were cached, or copied, before it came to them
	Failed                   int64
	Failures                 []JobFailure // the first JobFailures of them
}

// JobFailure is a file that a job could not do.
type JobFailure struct{ Path, Reason string }

const (
	// JobFailures is how many failures a job remembers; all are counted.
	JobFailures = 100
	jobsKept    = 100  // that have ended
	jobsMost    = 1000 // that have not
)

// jobTable is all jobs by id. A table is never changed: a command makes a new one.
type jobTable map[int64]Job

// sorted are the jobs, oldest first.
func (t jobTable) sorted() []Job {
	return slices.SortedFunc(maps.Values(t), func(a, b Job) int { return cmp.Compare(a.ID, b.ID) })
}

// jobList is the part of a store that keeps the jobs.
type jobList struct {
	*core
	jobs jobTable // guarded by mu
}

// Jobs returns the jobs that have not ended, and the last ones that have, oldest first.
func (l *jobList) Jobs() []Job {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return l.jobs.sorted()
}

// Job returns one job. ENOENT if there is none, or none any more.
func (l *jobList) Job(id int64) (Job, error) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	j, ok := l.jobs[id]
	if !ok {
		return j, errNoJob("job", id)
	}
	return j, nil
}

func errNoJob(op string, id int64) *Error {
	return errorf(op, "", syscall.ENOENT, "Job %d does not exist.", id)
}

// unfinishedJob is the job that a command changes.
func (l *jobList) unfinishedJob(op string, id int64) (Job, error) {
	j, ok := l.jobs[id]
	switch {
	case !ok:
		return j, errNoJob(op, id)
	case j.Status != JobUnfinished:
		return j, errorf(op, j.Path, syscall.EALREADY, "Job %d has ended already.", id)
	}
	return j, nil
}

// setJob writes a job's record.
func (l *jobList) setJob(t *records, j Job, now int64) {
	j.Changed = now
	if j.Status != JobUnfinished {
		j.Options.List = "" // it may be large
	}
	t.put(jobKey(j.ID), marshal(jobRecord(j)))
	l.jobs = maps.Clone(l.jobs)
	l.jobs[j.ID] = j
}

// forgetJobs removes the oldest jobs that have ended, but for the last few.
func (l *jobList) forgetJobs(t *records) {
	ended := slices.DeleteFunc(l.jobs.sorted(), func(j Job) bool { return j.Status == JobUnfinished })
	if len(ended) <= jobsKept {
		return
	}
	l.jobs = maps.Clone(l.jobs)
	for _, j := range ended[:len(ended)-jobsKept] {
		t.put(jobKey(j.ID), nil)
		delete(l.jobs, j.ID)
	}
}

func readJobs(tx *bbolt.Tx) jobTable {
	table := jobTable{}
	cursor := tx.Bucket(jobs.bucket()).Cursor()
	for k, v := cursor.First(); k != nil; k, v = cursor.Next() {
		var r metapb.JobRecord
		unmarshal(v, &r)
		table[r.Id] = jobOf(&r)
	}
	return table
}

func jobRecord(j Job) *metapb.JobRecord {
	r := new(metapb.JobRecord)
	theCodec().jobOut(reflect.ValueOf(r).Elem(), reflect.ValueOf(j))
	return r
}

func jobOf(r *metapb.JobRecord) (j Job) {
	theCodec().jobIn(reflect.ValueOf(&j).Elem(), reflect.ValueOf(r).Elem())
	return j
}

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

func (c StartJob) apply(t *tree) (*Result, error) {
	f, err := t.existing(c.name(), c.Path)
	if err != nil {
		return nil, err
	}
	id, unfinished := max(c.Time, 1), 0
	for _, j := range t.s.jobs {
		id = max(id, j.ID+1)
		if j.Status == JobUnfinished {
			unfinished++
		}
	}
	if unfinished >= jobsMost {
		return nil, errorf(c.name(), f.path, syscall.EAGAIN, "%d jobs have not ended: wait for some, or cancel them", unfinished)
	}
	t.s.setJob(&t.records, Job{ID: id, Kind: c.Kind, Path: f.path, Options: c.Options, User: c.User, Created: c.Time}, c.Time)
	return &Result{Path: f.path, Job: id}, nil
}

// AdvanceJob says how far a job is.
type AdvanceJob struct {
	Header
	ID       int64
	Progress JobProgress
}

// Encode is the command as the log holds it.
func (c AdvanceJob) Encode() []byte { return encode(c) }

func (c AdvanceJob) name() string { return "advancejob" }

func (c AdvanceJob) apply(t *tree) (*Result, error) {
	j, err := t.s.unfinishedJob(c.name(), c.ID)
	if err != nil {
		return nil, err
	}
	j.Progress = c.Progress
	t.s.setJob(&t.records, j, c.Time)
	return &Result{Path: j.Path, Job: j.ID}, nil
}

// EndJob ends a job: it is done, it failed, or somebody canceled it.
type EndJob struct {
	Header
	ID     int64
	Status JobStatus
	Reason string
}

// Encode is the command as the log holds it.
func (c EndJob) Encode() []byte { return encode(c) }

func (c EndJob) name() string { return "endjob" }

func (c EndJob) apply(t *tree) (*Result, error) {
	j, err := t.s.unfinishedJob(c.name(), c.ID)
	if err != nil {
		return nil, err
	}
	if c.Status < JobCompleted || c.Status > JobCanceled {
		return nil, errorf(c.name(), j.Path, syscall.EINVAL, "Status %d is not one that a job ends with.", c.Status)
	}
	j.Status, j.Reason = c.Status, c.Reason
	t.s.setJob(&t.records, j, c.Time)
	t.s.forgetJobs(&t.records)
	return &Result{Path: j.Path, Job: j.ID}, nil
}

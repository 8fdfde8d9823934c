// Package jobs starts and runs the work that a user leaves to the cluster: to load, copy, move or persist a tree. The leader walks the
// tree with that user's rights, and gives workers orders (tree_job.go). load.go and copy.go have the kinds of jobs.
//
// Where does a job resume? After its cursor: the path up to which all files are done. The leader walks the tree in order and logs the
// cursor every 2 s. A new leader starts its walk there (tree_job.go, metastore/job.go).
package jobs

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"goosefs/internal/retry"
	"goosefs/internal/wire/auth"
	"goosefs/internal/wire/clusterpb"
	"goosefs/metastore"
	"goosefs/roles/master/core"
	"goosefs/roles/master/writeback"
)

const (
	jobsAtOnce   = 4               // others wait
	jobsInterval = time.Second     // between two looks at what there is to do
	jobLogged    = 2 * time.Second // between two notes in the log of how far a job is
)

// Service implements [clusterpb.JobsServer], and does the jobs that are in the log while this master leads. How far each is goes to
// the log in steps: another leader goes on from there, and does again only what was done since.
type Service struct {
	clusterpb.UnimplementedJobsServer
	*core.Core
	record func(context.Context, writeback.Command, ...string) (*metastore.Result, error) // logs the state of a job
	waking chan struct{}                                                                  // a token: there is something to do

	mu struct {
		sync.Mutex
		begun map[int64]*treeJob // under this leader, also those that have ended
	}
}

// New returns a service that does no job before [Service.Run].
func New(co *core.Core) *Service {
	return &Service{Core: co, record: co.Propose, waking: make(chan struct{}, 1)}
}

// Wake has the runner look for new jobs.
func (s *Service) Wake() {
	select {
	case s.waking <- struct{}{}:
	default:
	}
}

// Run starts what there is to do until ctx ends with the leadership, and returns when all jobs have stopped.
func (s *Service) Run(ctx context.Context) {
	var running sync.WaitGroup
	defer running.Wait()
	s.mu.Lock()
	clear(s.mu.begun)
	s.mu.Unlock()
	tick := time.NewTicker(jobsInterval)
	defer tick.Stop()
	for {
		for _, l := range s.due(ctx, s.Store.Jobs()) {
			running.Go(func() {
				l.run()
				s.Wake()
			})
		}
		select {
		case <-s.waking:
		case <-tick.C:
		case <-ctx.Done():
			return
		}
	}
}

// due are the jobs that are to begin now: the oldest first, and not too many at once. What the log has forgotten is forgotten.
func (s *Service) due(ctx context.Context, known []metastore.Job) (begin []*treeJob) {
	s.mu.Lock()
	defer s.mu.Unlock()
	running, kept := 0, make(map[int64]*treeJob)
	for _, job := range known {
		if l := s.mu.begun[job.ID]; l != nil {
			kept[job.ID] = l
			if l.ctx.Err() == nil {
				running++
			}
		}
	}
	for _, job := range known {
		if job.Status == metastore.JobUnfinished && job.Kind <= metastore.PersistJob && kept[job.ID] == nil && running < jobsAtOnce {
			l := newTreeJob(ctx, s, job)
			kept[job.ID] = l
			begin = append(begin, l)
			running++
		}
	}
	s.mu.begun = kept
	return begin
}

// underway is a job as it is under this leader; nil if it has not begun.
func (s *Service) underway(id int64) *treeJob {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.mu.begun[id]
}

// end says in the log how a job ended, for as long as it takes to say it.
func (s *Service) end(ctx context.Context, id int64, status metastore.JobStatus, reason string) {
	for ctx.Err() == nil {
		_, err := s.record(ctx, metastore.EndJob{Header: s.Header(), ID: id, Status: status, Reason: reason})
		if err == nil || refused(err) {
			return
		}
		retry.Sleep(ctx, time.Second)
	}
}

// Loaded takes what a worker tells of an order to load, or to copy. It reports whether the order is still wanted.
func (s *Service) Loaded(req *clusterpb.LoadedRequest) bool {
	l := s.underway(req.GetJob())
	return l != nil && l.told(req)
}

// refused reports whether a command has failed permanently.
func refused(err error) bool {
	_, said := errors.AsType[*metastore.Error](err)
	return said
}

// start logs a job, and describes it.
func (s *Service) start(ctx context.Context, c metastore.StartJob, operation []byte) (*clusterpb.Job, error) {
	copy(c.OpID[:], operation)
	result, err := s.record(ctx, c)
	if err != nil {
		return nil, err
	}
	s.Wake()
	return s.job(ctx, result.Job)
}

// notNegative checks the options of a job.
func notNegative(op, p string, options ...int64) error {
	if slices.Min(options) < 0 {
		return metastore.PathError(op, p, syscall.EINVAL)
	}
	return nil
}

// GetJob tells how far a job is.
func (s *Service) GetJob(ctx context.Context, req *clusterpb.GetJobRequest) (*clusterpb.Job, error) {
	if err := s.Confirm(ctx); err != nil {
		return nil, err
	}
	return s.job(ctx, req.GetId())
}

// job is a job as its owner, or a superuser, may see it.
func (s *Service) job(ctx context.Context, id int64) (*clusterpb.Job, error) {
	j, err := s.Store.Job(id)
	if err != nil {
		return nil, err
	}
	if !s.maySee(ctx, j) {
		return nil, &metastore.Error{Text: fmt.Sprintf("Job %d is another user's", id), Err: metastore.PathError("job", j.Path, syscall.EACCES)}
	}
	return s.describe(j), nil
}

// maySee says whether the caller started a job, or is a superuser; or whether nobody asks who does what.
func (s *Service) maySee(ctx context.Context, j metastore.Job) bool {
	caller, known := auth.Of(ctx)
	return s.Rights.Off() || known && (caller.User == j.User || s.Rights.IsSuperuser(ctx))
}

// ListJobs lists the jobs that the caller may see.
func (s *Service) ListJobs(ctx context.Context, _ *clusterpb.ListJobsRequest) (*clusterpb.JobList, error) {
	if err := s.Confirm(ctx); err != nil {
		return nil, err
	}
	list := &clusterpb.JobList{}
	for _, j := range s.Store.Jobs() {
		if s.maySee(ctx, j) {
			list.Jobs = append(list.Jobs, s.describe(j))
		}
	}
	return list, nil
}

// CancelJob ends a job. What it has cached stays. One that has ended stays as it is.
func (s *Service) CancelJob(ctx context.Context, req *clusterpb.CancelJobRequest) (*clusterpb.Job, error) {
	if err := s.Confirm(ctx); err != nil {
		return nil, err
	}
	if _, err := s.job(ctx, req.GetId()); err != nil {
		return nil, err
	}
	if err := s.endCanceled(ctx, req.GetId()); err != nil {
		return nil, err
	}
	return s.job(ctx, req.GetId())
}

// endCanceled logs how far a job is and that it was canceled, and stops its work.
func (s *Service) endCanceled(ctx context.Context, id int64) error {
	l := s.underway(id)
	if l != nil {
		l.logging <- struct{}{}
		defer func() { <-l.logging }()
		l.noteProgress(ctx)
	}
	_, err := s.record(ctx, metastore.EndJob{Header: s.HeaderOf(ctx, nil), ID: id, Status: metastore.JobCanceled})
	if err != nil && metastore.ErrnoOf(err) != syscall.EALREADY {
		return err
	}
	if l != nil {
		l.cancel()
	}
	return nil
}

// noteProgress says in the log how far a job is that is about to be canceled: what is done behind the cursor counts, too, for
// nobody goes on with it.
func (l *treeJob) noteProgress(ctx context.Context) {
	_, err := l.record(ctx, metastore.AdvanceJob{Header: l.Header(), ID: l.job.ID, Progress: l.progress()})
	if err != nil && !refused(err) {
		l.Log.Warn("cannot record how far a canceled job was", "job", l.job.ID, "err", err)
	}
}

// describe is a job for its users: as the log has it, or, while it is being done, as it is.
func (s *Service) describe(job metastore.Job) *clusterpb.Job {
	d := &clusterpb.Job{
		Id: job.ID, Name: jobName(job.Kind), Path: job.Path, Target: job.Options.Target, Description: describeJob(job), User: job.User,
		CreatedMs: job.Created, ChangedMs: job.Changed, Reason: job.Reason, Status: "CREATED",
	}
	l := s.underway(job.ID)
	p := job.Progress
	if l != nil {
		d.TotalFiles, d.TotalBytes, d.Counted = l.files.Load(), l.bytes.Load(), l.counted.Load()
		d.Tasks = l.tasks()
	}
	switch job.Status {
	case metastore.JobCompleted:
		d.Status = "COMPLETED"
	case metastore.JobFailed:
		d.Status = "FAILED"
	case metastore.JobCanceled:
		d.Status = "CANCELED"
	default:
		if l != nil {
			d.Status = "RUNNING"
			p = l.progress()
		}
	}
	d.Files, d.Bytes, d.CachedFiles, d.CachedBytes, d.Failed = p.Files, p.Bytes, p.CachedFiles, p.CachedBytes, p.Failed
	for _, f := range p.Failures {
		d.Failures = append(d.Failures, &clusterpb.JobFailure{Path: f.Path, Reason: f.Reason})
	}
	return d
}

// tasks are what each worker did for the job, by host.
func (l *treeJob) tasks() (list []*clusterpb.JobTask) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for id, t := range l.mu.load.Workers {
		list = append(list, &clusterpb.JobTask{Worker: l.mu.hosts[id], Pieces: t.Pieces, Bytes: t.Bytes, Pending: t.Pending})
	}
	slices.SortFunc(list, func(a, b *clusterpb.JobTask) int { return strings.Compare(a.GetWorker(), b.GetWorker()) })
	return list
}

// jobName is what GooseFS calls a kind of jobs.
func jobName(k metastore.JobKind) string {
	return map[metastore.JobKind]string{metastore.LoadJob: "Load", metastore.CopyJob: "Migrate", metastore.MoveJob: "Move", metastore.PersistJob: "Persist"}[k]
}

// describeJob words the options of a job as GooseFS does.
func describeJob(j metastore.Job) string {
	text := fmt.Sprintf("LoadConfig{path=%s, replication=%d", j.Path, max(1, j.Options.Replicas))
	switch {
	case j.Kind == metastore.PersistJob:
		text = "PersistConfig{path=" + j.Path
	case j.Options.Target != "":
		text = fmt.Sprintf("%sConfig{source=%s, destination=%s", jobName(j.Kind), j.Path, j.Options.Target)
	}
	if j.Options.Hosts != "" {
		text += ", hosts=" + j.Options.Hosts
	}
	if j.Options.Bandwidth > 0 {
		text += fmt.Sprintf(", bandwidth=%d", j.Options.Bandwidth)
	}
	return text + "}"
}

package jobs

import (
	"context"
	"errors"
	"sync"
	"time"

	"goosefs/internal/retry"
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
		retry.For(ctx, time.Second)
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

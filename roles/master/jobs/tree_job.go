package jobs

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"goosefs/internal/wire/auth"
	"goosefs/internal/wire/clusterpb"
	"goosefs/metastore"
	"goosefs/roles/master/core"
	"goosefs/roles/master/workers"
)

const (
	jobFiles     = 3000 // that are at work at once, if a job does not say how many
	jobBatch     = 200  // in one order
	jobTick      = 100 * time.Millisecond
	noWorkersFor = time.Minute // then a job fails
	ordersBits   = 32          // of an order's number, below the raft term in which it was given
)

// treeJob has workers do something with each file of a tree, under this leader. One goroutine finds the files, one counts them, and
// one tells the workers what to do.
type treeJob struct {
	*Service
	job    metastore.Job
	task   treeTask
	term   context.Context // ends when this master leads no more
	ctx    context.Context // ends with the job, too
	cancel context.CancelFunc
	news   chan struct{} // a token: a worker told something

	files, bytes atomic.Int64 // of the tree, as far as they are counted
	counted      atomic.Bool

	sending sync.WaitGroup // orders that are being prepared
	logging chan struct{}  // a lock: held while progress is logged, and from a cancellation's final count to its end; taken before mu

	mu struct {
		sync.Mutex
		load  *fileLoad
		sent  map[int64]sentOrder // by order
		hosts map[int64]string    // of workers
	}
}

// treeTask is what a job does with the files of its tree.
type treeTask interface {
	// find is told what the walk comes to, in order, before anything else happens to it.
	find(ctx context.Context, f foundFile) error
	// plan says what workers are to do for a file that has been found: nothing, if there are no ranges.
	plan(f foundFile) (*loadFile, []workers.LoadRange)
	// another chooses another worker for a piece, as [fileLoad.House] wants it.
	another(p *loadPiece) int64
	// begin adds to an order what its worker is to do for each piece. Pieces that are over, for a reason or without, it leaves out.
	begin(ctx context.Context, order *clusterpb.LoadOrder, pieces []*loadPiece) (over map[int]error)
	// complete does what is left to do when workers have done their part, or failed. It adds its own failures.
	complete(ctx context.Context, done []donePiece)
	// impossible is why the job cannot be done as it was meant.
	impossible() error
	// finish does what comes after all files.
	finish(ctx context.Context) error
}

// donePiece is one that a worker is at no more.
type donePiece struct {
	*clusterpb.LoadPiece
	told *clusterpb.LoadedPiece // nil: nothing
	err  error                  // why it is not done
}

// sentOrder is what a worker was told.
type sentOrder struct {
	session *workers.Session
	pieces  []*clusterpb.LoadPiece
	indexes []int // of the pieces, among those of the order
}

func newTreeJob(ctx context.Context, s *Service, job metastore.Job) *treeJob {
	l := &treeJob{Service: s, job: job, term: ctx, news: make(chan struct{}, 1), logging: make(chan struct{}, 1)}
	l.ctx, l.cancel = context.WithCancel(ctx)
	o := job.Options
	limits := loadLimits{Files: int(o.Files), Batch: int(o.Batch), Bandwidth: o.Bandwidth}
	if limits.Files <= 0 {
		limits.Files = jobFiles
	}
	if limits.Batch <= 0 {
		limits.Batch = jobBatch
	}
	l.mu.load, l.mu.sent, l.mu.hosts = newLoad(limits, job.Progress, int64(s.TermNumber())<<ordersBits), make(map[int64]sentOrder), make(map[int64]string)
	switch job.Kind {
	case metastore.CopyJob, metastore.MoveJob:
		l.task = copyTask{l}
	case metastore.PersistJob:
		l.task = persistTask{l}
	default:
		l.task = loadTask{l, &plannedLoad{tally: workers.Tally{Hosts: l.selectedHosts()}}}
	}
	return l
}

// run does the job until it has ended, or this master leads no more.
func (l *treeJob) run() {
	defer l.cancel()
	l.Log.Info("job begins", "job", l.job.ID, "kind", jobName(l.job.Kind), "path", l.job.Path, "from", l.job.Progress.Cursor)
	status, reason := metastore.JobCompleted, ""
	if err := l.work(); err != nil {
		status, reason = metastore.JobFailed, err.Error()
	}
	if l.ctx.Err() != nil {
		l.giveUp()
		return
	}
	l.advance()
	l.end(l.ctx, l.job.ID, status, reason)
	l.Log.Info("job ended", "job", l.job.ID, "kind", jobName(l.job.Kind), "path", l.job.Path, "reason", reason)
}

// giveUp undoes what workers have begun and not done, if the job was canceled and not left to another leader.
func (l *treeJob) giveUp() {
	var begun []donePiece
	l.mu.Lock()
	for _, order := range l.mu.sent {
		for _, p := range order.pieces {
			begun = append(begun, donePiece{LoadPiece: p, err: l.errorf(syscall.ECANCELED, "the job was canceled")})
		}
	}
	l.mu.Unlock()
	l.task.complete(l.term, begun)
}

// work returns when all files are done or have failed, with an error if that makes no sense any more.
func (l *treeJob) work() error {
	defer l.sending.Wait()
	walk := fileWalk{Core: l.Core, directories: l.job.Options.Target != "", links: l.job.Kind == metastore.MoveJob, list: l.job.Options.List}
	if age := l.job.Options.MaxAge; age >= 0 {
		walk.since = time.UnixMilli(l.job.Created - age)
	}
	ctx, cancel := context.WithCancel(l.asUser(l.ctx))
	var helpers sync.WaitGroup
	defer helpers.Wait()
	defer cancel()
	helpers.Go(func() {
		if walk.count(ctx, l.job.Path, &l.files, &l.bytes) == nil {
			l.counted.Store(true)
		}
	})
	if err := l.pass(ctx, walk, l.job.Progress.Cursor); err != nil {
		return err
	}
	return l.task.finish(ctx)
}

// pass has workers do the files that a walk finds after the cursor.
func (l *treeJob) pass(ctx context.Context, walk fileWalk, cursor string) error {
	ctx, cancel := context.WithCancel(ctx)
	var helpers sync.WaitGroup
	defer helpers.Wait()
	defer cancel()
	found, ended := make(chan foundFile, listPage), make(chan error, 1)
	helpers.Go(func() {
		defer close(found)
		ended <- walk.inOrder(ctx, l.job.Path, cursor, func(f foundFile) error {
			if f.err == nil {
				f.err = l.task.find(ctx, f)
			}
			select {
			case found <- f:
				return nil
			case <-ctx.Done():
				return ctx.Err()
			}
		})
	})
	if err := l.doAll(found); err != nil {
		return err
	}
	return <-ended
}

// doAll has workers do what is found.
func (l *treeJob) doAll(found <-chan foundFile) error {
	tick := time.NewTicker(jobTick)
	defer tick.Stop()
	logged, served := l.Now(), l.Now()
	for {
		room, idle := l.order(found != nil)
		if found == nil && idle {
			return l.broken()
		}
		next := found
		if !room {
			next = nil
		}
		select {
		case f, more := <-next:
			if !more {
				found = nil
			} else if !l.add(f, found) {
				found = nil
			}
		case <-l.news:
		case <-tick.C:
			if err := l.broken(); err != nil {
				return err
			}
			if l.rehouse() {
				served = l.Now()
			} else if l.Now().Sub(served) > noWorkersFor {
				return l.errorf(syscall.EIO, "no available GooseFS worker found")
			}
			if l.Now().Sub(logged) >= jobLogged {
				l.advance()
				logged = l.Now()
			}
		case <-l.ctx.Done():
			return l.ctx.Err()
		}
	}
}

// errorf is why the job ends.
func (l *treeJob) errorf(errno syscall.Errno, format string, args ...any) error {
	op := map[metastore.JobKind]string{metastore.LoadJob: "load", metastore.CopyJob: "copy", metastore.MoveJob: "move", metastore.PersistJob: "persist"}[l.job.Kind]
	return &metastore.Error{Text: fmt.Sprintf(format, args...), Err: metastore.PathError(op, l.job.Path, errno)}
}

// broken is why the job cannot be done as it was meant.
func (l *treeJob) broken() error {
	o := l.job.Options
	if took := l.Now().UnixMilli() - l.job.Created; o.Expires > 0 && took > o.Expires {
		return l.errorf(syscall.ETIMEDOUT, "not done after %v", time.Duration(o.Expires)*time.Millisecond)
	}
	if p := l.progress(); o.Atomic && p.Failed > 0 {
		return l.errorf(syscall.EIO, "%s: %s", p.Failures[0].Path, p.Failures[0].Reason)
	}
	return l.task.impossible()
}

// progress is what is done, also behind files that are not.
func (l *treeJob) progress() metastore.JobProgress {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.mu.load.Now()
}

// add plans files: f, and what else was found and there is room for. It is false when there are no more.
func (l *treeJob) add(f foundFile, found <-chan foundFile) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	for {
		l.addLocked(f)
		if !l.mu.load.Room() {
			return true
		}
		select {
		case next, more := <-found:
			if !more {
				return false
			}
			f = next
		default:
			return true
		}
	}
}

func (l *treeJob) addLocked(f foundFile) {
	switch {
	case f.err != nil:
		l.mu.load.Fail(f.path, f.err.Error())
	case loadable(&f.inode):
		l.mu.load.Add(l.task.plan(f))
	}
}

// order tells the workers what to do next. It says whether more files may be added, and whether all that were are done.
func (l *treeJob) order(more bool) (room, idle bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	hosts, _ := l.workers()
	maps.Copy(l.mu.hosts, hosts)
	for _, worker := range slices.Sorted(maps.Keys(hosts)) {
		for o := l.mu.load.Next(worker, more, l.Now()); o != nil; o = l.mu.load.Next(worker, more, l.Now()) {
			pieces := slices.Clone(o.Pieces) // it loses those that are over
			l.sending.Go(func() { l.send(o, pieces) })
		}
	}
	return l.mu.load.Room(), l.mu.load.Idle()
}

// workers are those that obey the job's orders.
func (l *treeJob) workers() (hosts map[int64]string, capacity int64) {
	if l.job.Kind == metastore.LoadJob {
		return l.Workers.LoadersOn(l.selectedHosts())
	}
	return l.Workers.Copiers(), 0
}

// send tells a worker an order.
func (l *treeJob) send(o *loadOrder, pieces []*loadPiece) {
	m := &clusterpb.LoadOrder{Job: l.job.ID, Batch: o.ID}
	over := l.task.begin(l.ctx, m, pieces)
	l.mu.Lock()
	defer l.mu.Unlock()
	defer l.wakeLocked()
	sent := sentOrder{pieces: m.GetPieces()}
	for i := range pieces {
		if err, is := over[i]; is {
			l.endLocked(o.ID, i, err)
		} else {
			sent.indexes = append(sent.indexes, i)
		}
	}
	if len(sent.pieces) == 0 || !l.mu.load.Hear(o.ID, l.Now()) {
		return
	}
	if sent.session = l.Workers.OrderLoad(o.Worker, m); sent.session == nil {
		l.mu.load.Return(o)
		return
	}
	l.mu.sent[o.ID] = sent
}

// wakeLocked has what comes next looked for.
func (l *treeJob) wakeLocked() {
	select {
	case l.news <- struct{}{}:
	default:
	}
}

// endLocked notes what came of a piece.
func (l *treeJob) endLocked(order int64, index int, err error) {
	if err == nil {
		l.mu.load.End(order, index, "", false, l.Now())
		return
	}
	l.mu.load.End(order, index, err.Error(), lastsForever(metastore.ErrnoOf(err)), l.Now())
}

// told takes what a worker tells of an order. It is false if nobody waits for that any more.
func (l *treeJob) told(req *clusterpb.LoadedRequest) bool {
	if l.ctx.Err() != nil {
		return false
	}
	indexes, done, wanted := l.settle(req)
	if !wanted || len(done) == 0 {
		return wanted
	}
	l.task.complete(l.term, done) // also if the job is canceled meanwhile: giveUp no longer knows these
	l.mu.Lock()
	defer l.mu.Unlock()
	for i, index := range indexes {
		if load, is := l.task.(loadTask); is && done[i].told.GetSourceFailure() && l.mu.load.FailOver(req.GetBatch(), index, load.anotherExcept) {
			continue
		}
		l.endLocked(req.GetBatch(), index, done[i].err)
	}
	l.wakeLocked()
	return true
}

// settle is which pieces a worker says are over, and their indexes in the order.
func (l *treeJob) settle(req *clusterpb.LoadedRequest) (indexes []int, done []donePiece, wanted bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	wanted = l.mu.load.Hear(req.GetBatch(), l.Now())
	sent := l.mu.sent[req.GetBatch()]
	for _, p := range req.GetPieces() {
		i := int(p.GetIndex())
		if i >= 0 && i < len(sent.pieces) && l.mu.load.Settle(req.GetBatch(), sent.indexes[i]) {
			indexes, done = append(indexes, sent.indexes[i]), append(done, donePiece{sent.pieces[i], p, failureOf(p)})
		}
	}
	return indexes, done, wanted
}

// failureOf is why a worker could not do a piece; nil: it could.
func failureOf(p *clusterpb.LoadedPiece) error {
	if p.GetFailure() == "" {
		return nil
	}
	return &metastore.Error{Text: p.GetFailure(), Err: metastore.PathError("job", "", syscall.Errno(p.GetErrno()))}
}

// lastsForever says of what a file could not be loaded, or copied, for that time alone does not mend it.
func lastsForever(errno syscall.Errno) bool {
	switch errno {
	case syscall.ECANCELED, syscall.ENOENT, syscall.ESTALE, syscall.EACCES, syscall.EPERM, syscall.EINVAL, syscall.ENOSPC, syscall.EEXIST, syscall.ENOTDIR, syscall.EROFS, syscall.ENAMETOOLONG:
		return true
	}
	return false
}

// rehouse gives other workers what those had that are gone. It says whether any worker is there.
func (l *treeJob) rehouse() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.mu.load.Desert(func(worker, order int64) bool { return l.Workers.Reports(worker, l.mu.sent[order].session) }, l.Now())
	l.mu.load.House(l.task.another)
	maps.DeleteFunc(l.mu.sent, func(order int64, _ sentOrder) bool { return !l.mu.load.Expects(order) })
	hosts, _ := l.workers()
	return len(hosts) > 0
}

// advance says in the log how far the job is.
func (l *treeJob) advance() {
	l.logging <- struct{}{}
	defer func() { <-l.logging }()
	l.mu.Lock()
	p := l.mu.load.Done()
	l.mu.Unlock()
	if p.Cursor == l.job.Progress.Cursor {
		return
	}
	_, err := l.record(l.ctx, metastore.AdvanceJob{Header: l.Header(), ID: l.job.ID, Progress: p})
	switch {
	case err == nil:
		l.job.Progress = p
	case refused(err):
		l.cancel() // somebody canceled it
	}
}

// asUser makes calls those of the user that started the job.
func (l *treeJob) asUser(ctx context.Context) context.Context {
	if l.Options.Auth.Scheme == auth.NOSASL {
		return ctx
	}
	return core.ActingFor(ctx, l.job.User)
}

// planWholeFile plans f as one piece for one worker, or as none if the job is done with it already.
func (s *Service) planWholeFile(f foundFile, done bool) (*loadFile, []workers.LoadRange) {
	n := &f.inode
	file := &loadFile{Path: f.path, Length: n.Length, Info: &clusterpb.FileSource{FileId: n.ID, Path: f.path, Length: n.Length}}
	if done {
		return file, nil
	}
	r := workers.LoadRange{Len: n.Length}
	if w := s.Workers.Copier(n.ID, 0); w != 0 {
		r.Workers = []int64{w}
	}
	return file, []workers.LoadRange{r}
}

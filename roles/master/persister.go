package master

import (
	"cmp"
	"context"
	"maps"
	"math"
	"slices"
	"sync"
	"syscall"
	"time"

	"goosefs/metastore"
	"goosefs/wire/pb"
)

const (
	persistMaxPause = time.Minute      // between two tries
	byMaster        = -1               // a worker's number: the leader does it itself
	persistTimeout  = 10 * time.Second // without a word of it, a worker is taken not to persist a file that it was told to
)

// persister sees to it that files which are complete and to be persisted come into the under file system. What there is to
// do is in the namespace, so every master knows it; the leader has workers do it, for as long as it takes. How the tries
// went only the leader knows: another one begins anew.
type persister struct {
	*Master
	waking chan struct{} // a token: there is something to do

	mu struct {
		sync.Mutex
		jobs    map[int64]*persistJob // by file
		running map[int64]*persistTry // by file
		awaited map[int64]int         // callers, by file
		waits   map[int64]*time.Time  // not before, of files whose first try is to wait
		burst   burst
		tried   chan struct{} // closed and replaced when a try has ended, well or not
	}
}

// persistJob is a file that could not be persisted so far.
type persistJob struct {
	tries  int    // that failed
	reason string // the last one did
	errno  syscall.Errno
	next   time.Time // not before
}

// persistTry is a file that is being persisted.
type persistTry struct {
	worker     int64     // that was told to, or byMaster
	weight     int       // see persistPerWorker
	lastActive time.Time // when it was told, or last said that it is at it
}

func newPersister(m *Master) *persister {
	p := &persister{Master: m, waking: make(chan struct{}, 1)}
	p.mu.jobs = make(map[int64]*persistJob)
	p.mu.running = make(map[int64]*persistTry)
	p.mu.awaited = make(map[int64]int)
	p.mu.waits = make(map[int64]*time.Time)
	p.mu.tried = make(chan struct{})
	return p
}

// delay has the next try of a file that is in the queue, or is about to be, wait so long from now on and no longer, if
// another leader does not come first. Whoever asks may have mended what earlier ones failed of.
func (p *persister) delay(file int64, wait time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	until := p.now().Add(wait)
	p.mu.waits[file] = &until
	if j := p.mu.jobs[file]; j != nil {
		j.next = until
	}
}

// persistDelay is how long the caller wants the first try to wait; what is below 0 is no time.
func persistDelay(o *pb.ScheduleAsyncPersistencePOptions) time.Duration {
	most := time.Duration(math.MaxInt64 / 2)
	return time.Duration(min(max(o.GetPersistenceWaitTime(), 0), most.Milliseconds())) * time.Millisecond
}

// wake has the queue looked at.
func (p *persister) wake() {
	select {
	case p.waking <- struct{}{}:
	default:
	}
}

// queue lists the files that are to be persisted.
func (p *persister) queue(ctx context.Context) (files []metastore.Inode, err error) {
	ids, err := p.store.Unfinished(ctx)
	for _, id := range ids {
		n, _, err := p.store.Get(id)
		if err == nil && queued(n) {
			files = append(files, n)
		}
	}
	return files, err
}

// dispatch has files persisted.
func (p *persister) dispatch(t *term, worker int64, files []int64) {
	if worker != byMaster {
		p.registry.PersistOn(worker, files...)
		return
	}
	for _, file := range files {
		p.wg.Go(func() {
			if err := p.finish(t.ctx, file, "", 0); t.ctx.Err() == nil {
				p.ended(file, err)
			}
		})
	}
}

// ended notes how a try ended.
func (p *persister) ended(file int64, err error) {
	if err != nil {
		p.failed(file, err.Error(), errnoOf(err))
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.mu.jobs, file)
	p.endTryLocked(file)
}

// failed notes that a try came to nothing: the next is later, the more of them there were.
func (p *persister) failed(file int64, why string, errno syscall.Errno) {
	p.mu.Lock()
	j := p.mu.jobs[file]
	if j == nil {
		j = &persistJob{}
		p.mu.jobs[file] = j
	}
	pause := min(p.options.PersistTries<<min(j.tries, 16), persistMaxPause)
	j.tries, j.next = j.tries+1, p.now().Add(pause)
	j.reason, j.errno = why, errno
	tries := j.tries
	p.endTryLocked(file)
	p.mu.Unlock()
	if n, path, err := p.store.Get(file); err == nil && (errno != syscall.ESTALE || tries > 1) { // programs rename what they have just written
		p.log.Warn("cannot persist file; will retry", "path", path, "bytes", n.Length, "tries", tries, "in", pause, "reason", why)
	}
}

// endTryLocked tells those who wait for a file that a try has ended, and has the next file begun.
func (p *persister) endTryLocked(file int64) {
	delete(p.mu.running, file)
	p.wake()
	close(p.mu.tried)
	p.mu.tried = make(chan struct{})
}

// await returns when a file is in the under file system, or is not what its path means any more. It fails when a try failed:
// the file stays in the queue.
func (p *persister) await(ctx context.Context, file int64) error {
	p.countAwaiting(file, 1)
	defer p.countAwaiting(file, -1)
	p.wake()
	look := time.NewTicker(p.options.PersistEvery) // at what no try tells: the file was removed, or another master leads
	defer look.Stop()
	for {
		p.mu.Lock()
		tried := p.mu.tried
		p.mu.Unlock()
		n, at, err := p.store.Get(file)
		if err != nil || n.Persistence == metastore.Persisted {
			return nil
		}
		if s := p.status(file); s.GetFailed() > 0 {
			return &metastore.Error{Text: at + " is in the cache, and not yet in the under file system: " + s.GetReason(), Err: pathErr("persist", at, cmp.Or(syscall.Errno(s.GetErrno()), syscall.EIO))}
		}
		if _, err := p.leads(); err != nil {
			return err
		}
		select {
		case <-tried:
		case <-look.C:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

func (p *persister) countAwaiting(file int64, more int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.mu.awaited[file] += more; p.mu.awaited[file] == 0 {
		delete(p.mu.awaited, file)
	}
}

// failedFiles are the files whose last try failed, by id, in rising order.
func (p *persister) failedFiles() []int64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Sorted(maps.Keys(p.mu.jobs))
}

// retryNow has what failed tried again at once. It says whether anything did.
func (p *persister) retryNow() (failed bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, j := range p.mu.jobs {
		j.next, failed = time.Time{}, true
	}
	p.wake()
	return failed
}

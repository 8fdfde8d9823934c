package object

import (
	"runtime"
	"slices"
	"sync"
	"time"

	"goosefs/ufs/uploads"

	md5simd "github.com/minio/md5-simd"
)

const (
	md5Lanes      = 16          // bodies in a batch
	md5LeastBatch = 4           // fewer are summed faster one by one
	md5LeastBody  = 256 << 10   // bytes; a shorter body is not worth the wait
	md5Patience   = time.Second // for a batch, which may be reading from a disk that hangs
)

// md5Queue computes the MD5 of long bodies, in the order of their arrival.
//
// One MD5 cannot be divided, but vector instructions compute many side by side in a third of the time. Bodies that arrive while all runners
// are busy form the next batch, so none waits for a batch to fill. The zero value is ready for use.
type md5Queue struct {
	mu      sync.Mutex
	waiting []*md5Job
	runners int
}

type md5Job struct {
	body uploads.Body
	done chan struct{} // closed when the rest is set
	sum  string
	err  error
}

func (q *md5Queue) sum(b uploads.Body) (string, error) {
	job := &md5Job{body: b, done: make(chan struct{})}
	q.mu.Lock()
	if q.waiting = append(q.waiting, job); q.runners < max(1, min(runtime.GOMAXPROCS(0), runtime.NumCPU())/2) {
		q.runners++
		go q.run()
	}
	q.mu.Unlock()
	<-job.done
	return job.sum, job.err
}

func (q *md5Queue) run() {
	for batch := q.nextBatch(); len(batch) > 0; batch = q.nextBatch() {
		done := make(chan struct{})
		go func() {
			defer close(done)
			sumBatch(batch)
		}()
		select {
		case <-done:
		case <-time.After(md5Patience):
		}
	}
}

// nextBatch returns no jobs if the runner is to end.
func (q *md5Queue) nextBatch() []*md5Job {
	q.mu.Lock()
	defer q.mu.Unlock()
	batch := slices.Clone(q.waiting[:min(len(q.waiting), md5Lanes)])
	if q.waiting = slices.Delete(q.waiting, 0, len(batch)); len(batch) == 0 {
		q.runners--
	}
	return batch
}

func sumBatch(batch []*md5Job) {
	newHash := md5simd.StdlibHasher
	if len(batch) >= md5LeastBatch {
		server := md5simd.NewServer() // for one batch only: it never forgets a hash
		defer server.Close()
		newHash = server.NewHash
	}
	var jobs sync.WaitGroup
	for _, job := range batch {
		jobs.Go(func() {
			defer close(job.done)
			h := newHash()
			defer h.Close()
			job.sum, job.err = sumOf(job.body, h)
		})
	}
	jobs.Wait()
}

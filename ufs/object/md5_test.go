package object

import (
	"bytes"
	"errors"
	"io"
	"math/rand/v2"
	"runtime"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"

	"goosefs/ufs/uploads"
)

// badBody fails its reads from an offset on, after a wait for release.
type badBody struct {
	from    int64
	release chan struct{}
}

func (b badBody) ReadAt(p []byte, off int64) (int, error) {
	if off < b.from {
		return len(p), nil
	}
	<-b.release
	return 0, syscall.EIO
}

func TestBatchesHaveTheSumsOfSingleBodies(t *testing.T) {
	data := make([]byte, 1<<20)
	rand.NewChaCha8([32]byte{1}).Read(data)
	random, released := rand.New(rand.NewPCG(1, 2)), make(chan struct{})
	close(released)
	for _, count := range []int{1, md5LeastBatch - 1, md5LeastBatch, 9, md5Lanes} {
		batch := []*md5Job{{body: uploads.Body{Data: badBody{100 << 10, released}, Size: 1 << 20}, done: make(chan struct{})}}
		for range count - 1 {
			batch = append(batch, &md5Job{body: uploads.Body{Data: bytes.NewReader(data), Size: random.Int64N(1 << 20)}, done: make(chan struct{})})
		}
		if sumBatch(batch); !errors.Is(batch[0].err, syscall.EIO) {
			t.Errorf("an unreadable body in a batch of %d: %v", count, batch[0].err)
		}
		for _, job := range batch[1:] {
			if want := withMD5(data[:job.body.Size]).MD5; job.sum != want || job.err != nil {
				t.Errorf("%d bytes in a batch of %d: %s, %v; want %s", job.body.Size, count, job.sum, job.err, want)
			}
		}
	}
}

func TestHungBodiesHoldUpNoOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var q md5Queue
		var hung sync.WaitGroup
		release := make(chan struct{})
		sum := func(data io.ReaderAt) (string, error) { return q.sum(uploads.Body{Data: data, Size: md5LeastBody}) }
		for range min(runtime.GOMAXPROCS(0), runtime.NumCPU())/2 + 1 {
			hung.Go(func() { sum(badBody{release: release}) })
			synctest.Wait()
		}
		data := make([]byte, md5LeastBody)
		if got, err := sum(bytes.NewReader(data)); got != withMD5(data).MD5 || err != nil {
			t.Errorf("got %s, %v", got, err)
		}
		close(release)
		hung.Wait()
	})
}

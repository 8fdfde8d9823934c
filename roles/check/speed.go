package check

import (
	"context"
	"fmt"
	"io"
	"math"
	"sync"
	"time"

	"goosefs/ufs"
)

// summary is what runUfsIOTest prints, with the names that scripts for GooseFS 1.x know.
type summary struct {
	Read   speed    `json:"readSpeedStat"`
	Write  speed    `json:"writeSpeedStat"`
	Errors []string `json:"errors"`
}

// speed is that of several threads, in MiB per second.
type speed struct {
	Seconds   float64 `json:"mTotalDurationSeconds"` // from the first byte to the last
	Bytes     int64   `json:"mTotalSizeBytes"`
	Max       float64 `json:"mMaxSpeedMbps"` // of the fastest thread
	Min       float64 `json:"mMinSpeedMbps"`
	Mean      float64 `json:"mAvgSpeedMbps"`
	Together  float64 `json:"mClusterAvgSpeedMbps"`
	Deviation float64 `json:"mStdDev"`
}

const mebibyte = 1 << 20

// speedOf sums up threads that moved so many bytes each, in so much time.
func speedOf(size int64, took []time.Duration, whole time.Duration) speed {
	if len(took) == 0 {
		return speed{}
	}
	s := speed{Seconds: whole.Seconds(), Bytes: size * int64(len(took)), Min: math.Inf(1)}
	s.Together = float64(s.Bytes) / mebibyte / max(whole, 1).Seconds()
	var squares float64
	for _, t := range took {
		x := float64(size) / mebibyte / max(t, 1).Seconds()
		s.Max, s.Min = max(s.Max, x), min(s.Min, x)
		s.Mean += x / float64(len(took))
		squares += x * x / float64(len(took))
	}
	s.Deviation = math.Sqrt(max(0, squares-s.Mean*s.Mean))
	return s
}

// measure has each thread write a file of a size in dir, and then read it.
func measure(ctx context.Context, u ufs.UFS, dir string, size int64, threads int) summary {
	sum := summary{Errors: []string{}}
	files := make([]ufs.Info, threads)
	phase := func(do func(i int) error) speed {
		errs, took := make([]error, threads), make([]time.Duration, threads)
		start := time.Now()
		var all sync.WaitGroup
		for i := range threads {
			all.Go(func() {
				errs[i] = do(i)
				took[i] = time.Since(start)
			})
		}
		all.Wait()
		whole := time.Since(start)
		var done []time.Duration
		for i, err := range errs {
			if err != nil {
				sum.Errors = append(sum.Errors, err.Error())
				continue
			}
			done = append(done, took[i])
		}
		return speedOf(size, done, whole)
	}
	name := func(i int) string { return fmt.Sprintf("%s/%d", dir, i) }
	sum.Write = phase(func(i int) (err error) {
		files[i], err = write(ctx, u, name(i), size)
		return err
	})
	if len(sum.Errors) > 0 {
		return sum
	}
	sum.Read = phase(func(i int) error {
		r, err := u.Open(ctx, name(i), files[i].Version, 0, size)
		if err != nil {
			return err
		}
		defer r.Close()
		_, err = io.Copy(io.Discard, r)
		return err
	})
	return sum
}

// write makes a file of a size.
func write(ctx context.Context, u ufs.UFS, name string, size int64) (ufs.Info, error) {
	w, err := ufs.Create(ctx, u, name, 0o644)
	if err != nil {
		return ufs.Info{}, err
	}
	piece := content(1)
	for size > 0 && err == nil {
		piece = piece[:min(int64(len(piece)), size)]
		size -= int64(len(piece))
		_, err = w.Write(piece)
	}
	if err != nil {
		w.Abort()
		return ufs.Info{}, err
	}
	return w.Commit(ctx)
}

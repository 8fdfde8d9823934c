package metastore

import (
	"bytes"
	"errors"
	"fmt"
	"syscall"
	"testing"

	"go.etcd.io/bbolt"
)

func jobCommandIn(l line, h Header) command {
	switch l.verb {
	case "startjob":
		return StartJob{Header: h, Path: l.word(0), Kind: JobKind(l.number("kind")), Options: JobOptions{Replicas: int32(l.number("replicas")), Target: l.named["to"]}}
	case "advancejob":
		return AdvanceJob{Header: h, ID: l.number("id"), Progress: JobProgress{Cursor: l.named["cursor"], Files: l.number("files"), Bytes: l.number("bytes")}}
	}
	return EndJob{Header: h, ID: l.number("id"), Status: JobStatus(l.number("status")), Reason: l.named["reason"]}
}

func describeJob(j Job) string {
	text := fmt.Sprintf("job %d of %s on %s, created %d, changed %d, status %d %q, replicas %d, %d files, %d bytes up to %q",
		j.ID, j.User, j.Path, j.Created, j.Changed, j.Status, j.Reason, j.Options.Replicas, j.Progress.Files, j.Progress.Bytes, j.Progress.Cursor)
	if j.Kind != LoadJob {
		text += fmt.Sprintf(", kind %d to %s", j.Kind, j.Options.Target)
	}
	return text
}

// TestJobsKept: those that ended are forgotten, the oldest first, and those that did not are limited.
func TestJobsKept(t *testing.T) {
	s := open(t, t.TempDir())
	index := uint64(0)
	apply := func(c command) any {
		index++
		return s.Apply(index, [][]byte{encode(c)})[0]
	}
	start := func() int64 {
		r, ok := apply(StartJob{Path: "/"}).(*Result)
		if !ok {
			return 0
		}
		return r.Job
	}
	first := start() // it does not end
	for range jobsKept + 5 {
		apply(EndJob{ID: start(), Status: JobCompleted})
	}
	all := s.Jobs()
	if len(all) != jobsKept+1 || all[0].ID != first || all[1].ID != first+6 {
		t.Errorf("%d jobs are known, from %d and %d on; want %d, from %d and %d on", len(all), all[0].ID, all[1].ID, jobsKept+1, first, first+6)
	}
	if _, err := s.Job(first + 1); !errors.Is(err, syscall.ENOENT) {
		t.Errorf("a forgotten job: %v", err)
	}
	for range jobsMost - 1 {
		start()
	}
	if err, _ := apply(StartJob{Path: "/"}).(error); !errors.Is(err, syscall.EAGAIN) {
		t.Errorf("one job more than may be unfinished: %v", err)
	}
	if err := s.Check(); err != nil {
		t.Error(err)
	}
}

// TestNoSpaceForJobs: a database, and an image, of a version that knew no jobs.
func TestNoSpaceForJobs(t *testing.T) {
	s := open(t, t.TempDir())
	s.Apply(1, [][]byte{CreateDirectory{Path: "/d"}.Encode()})
	checkpoint(t, s)
	if err := s.bolt.Update(func(tx *bbolt.Tx) error { return tx.DeleteBucket(jobs.bucket()) }); err != nil {
		t.Fatal(err)
	}
	opened, restored := open(t, copyOf(t, s)), open(t, t.TempDir())
	if err := restored.Restore(bytes.NewReader(imageOf(t, s))); err != nil {
		t.Fatal(err)
	}
	for name, old := range map[string]*Store{"the database": opened, "the image": restored} {
		if r, ok := old.Apply(2, [][]byte{StartJob{Path: "/d"}.Encode()})[0].(*Result); !ok || r.Job == 0 {
			t.Errorf("%s takes no job: %v", name, r)
		}
		if err := old.Check(); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
}

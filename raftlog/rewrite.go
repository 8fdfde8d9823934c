package raftlog

import (
	"cmp"
	"context"
	"errors"
	"math"
	"os"
	"path/filepath"

	"goosefs/internal/host"

	"go.etcd.io/etcd/server/v3/storage/wal"
	"go.etcd.io/raft/v3/raftpb"
)

// Rewrite is Checkpoint, after which this member's journal holds no command that was applied before the call. A checkpoint alone
// deletes only whole segments. If it returns an error and the log has not failed, the journal is whole and may still hold them.
func (l *Log) Rewrite(ctx context.Context) error {
	done := make(chan error, 1)
	l.tasks.put(task{rewrite: done})
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return ctx.Err()
	case <-l.done:
		return ErrClosed
	}
}

// rewrite runs on the apply goroutine. The journal goroutine answers, after it has written the mark.
func (a *applier) rewrite(done chan error) error {
	switch err := a.checkpoint(); {
	case errors.Is(err, ErrFull):
		done <- err
	case err != nil:
		return err
	default:
		a.log.writes.put(write{rewrite: done, mark: a.index, membership: a.membership()})
	}
	return nil
}

// rewrite replaces the journal by one that begins at the mark. That is made whole under a name that a start deletes, and counts from
// its rename on, by its higher index. It returns only errors that end the log.
func (w *writer) rewrite(o write) error {
	index := w.mark.GetIndex()
	switch {
	case index < o.mark: // there was no space for the mark
		o.rewrite <- ErrFull
		return nil
	case filepath.Base(w.journal.path) == journalName(index): // it begins there, as after an image
		o.rewrite <- nil
		return nil
	}
	if err := w.prepareRewritten(o.membership.book); err != nil {
		o.rewrite <- errors.Join(err, removeRewritten(w.journal.dir))
		return nil
	}
	w.log.cfg.hooks.at("journal rewritten")
	if err := w.journal.replace(rewrittenName, index); err != nil {
		return err
	}
	o.rewrite <- syncDir(w.journal.dir)
	return nil
}

// prepareRewritten makes the new journal, with the entries behind the mark.
func (w *writer) prepareRewritten(book []Member) error {
	if free, err := w.free(); err != nil || free < w.log.cfg.ReserveBytes+wal.SegmentSizeBytes {
		return cmp.Or(err, ErrFull)
	}
	var entries []*raftpb.Entry
	last, err := w.storage.LastIndex()
	if first := w.mark.GetIndex() + 1; err == nil && first <= last {
		entries, err = w.storage.Entries(first, last+1, math.MaxUint64)
	}
	if err != nil {
		return err
	}
	j := w.journal
	h := header{j.head.Cluster, j.head.Member, book, j.head.Recovery}
	return j.hooks.around(func() error {
		return createJournal(j.log, filepath.Join(j.dir, rewrittenName), h.encode(), w.state, w.mark, entries...)
	})
}

// removeRewritten deletes an unfinished journal, also under the names that etcd's WAL gives it on the way.
func removeRewritten(dir string) error {
	paths, err := host.FindIn(dir, rewrittenName+"*")
	for _, path := range paths {
		err = errors.Join(err, os.RemoveAll(path))
	}
	return err
}

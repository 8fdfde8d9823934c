package writeback

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"sync"
	"syscall"
	"time"

	"goosefs/metastore"
	"goosefs/ufs"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sync/semaphore"
)

// olderAtOnce is how many files of a mount are persisted at once.
const olderAtOnce = 16

// olderMount is what a closed log knows of a mount. Each has its own rounds, so that a store which fails holds no other one up.
type olderMount struct {
	round    *semaphore.Weighted // held while its files are persisted
	files    []int64             // of the last round; this and the rest are guarded by Log.mu
	tried    bool                // a round has ended
	failures int                 // rounds in a row that left a file
	next     time.Time           // before which no round begins unasked
}

func (l *Log) olderMountLocked(id int64) *olderMount {
	if l.mu.older[id] == nil {
		l.mu.older[id] = &olderMount{round: semaphore.NewWeighted(1)}
	}
	return l.mu.older[id]
}

// runOlder persists files while the log is closed, and opens it when it can and there is something to do.
func (l *Log) runOlder() {
	tick := time.NewTicker(l.Every)
	defer tick.Stop()
	for open := false; !open; open, _ = l.Store.LogState() {
		records, err := l.unlogged(l.ctx)
		if err != nil && l.ctx.Err() == nil {
			l.Logger.Warn("cannot open the write-back log; will retry", "err", err)
		}
		l.mu.Lock()
		for _, r := range records {
			if m := l.olderMountLocked(r.Mount); !time.Now().Before(m.next) && m.round.TryAcquire(1) {
				l.running.Go(func() { _ = l.olderRound(l.ctx, r.Mount, m) }) // the next look has the same error
			}
		}
		l.mu.Unlock()
		select {
		case <-tick.C:
		case <-l.ctx.Done():
			return
		}
	}
}

// unlogged returns what a closed log has to do. It opens the log for that instead, if it can.
func (l *Log) unlogged(ctx context.Context) ([]*metastore.Record, error) {
	records, err := l.Store.Unlogged(ctx)
	if err != nil || len(records) == 0 && l.Store.LastRecord() == 0 {
		return nil, err
	}
	if l.Leader.AwaitFormat(ctx, metastore.LogFormat) {
		return nil, l.open(ctx)
	}
	return records, nil
}

// persistOlder tries once to persist all files of a mount that are to be, or opens the log for them.
func (l *Log) persistOlder(ctx context.Context, mount int64) error {
	if records, err := l.unlogged(ctx); len(records) == 0 {
		return err
	}
	l.mu.Lock()
	m := l.olderMountLocked(mount)
	l.mu.Unlock()
	if err := m.round.Acquire(ctx, 1); err != nil {
		return err
	}
	return l.olderRound(ctx, mount, m)
}

// olderRound is called with the round of a mount held, and releases it.
func (l *Log) olderRound(ctx context.Context, mount int64, m *olderMount) error {
	defer m.round.Release(1)
	if err := l.olderPuts.Acquire(ctx, 1); err != nil {
		return err
	}
	defer l.olderPuts.Release(1)
	records, err := l.Store.Unlogged(ctx)
	if err != nil {
		return err
	}
	failed := l.putAllOlder(slices.DeleteFunc(records, func(r *metastore.Record) bool { return r.Mount != mount || r.Kind != metastore.Put }))
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, file := range m.files {
		delete(l.mu.olderFailed, file)
	}
	maps.Copy(l.mu.olderFailed, failed)
	m.tried = true
	if m.files = slices.Collect(maps.Keys(failed)); len(failed) == 0 {
		m.failures, m.next = 0, time.Time{}
	} else {
		m.failures, m.next = m.failures+1, time.Now().Add(min(l.Retry<<min(m.failures, 16), mostPause))
	}
	return nil
}

// putAllOlder persists files, markers last, and returns the errors by file.
func (l *Log) putAllOlder(records []*metastore.Record) map[int64]error {
	failed, mu := map[int64]error{}, sync.Mutex{}
	for _, markers := range []bool{false, true} {
		var group errgroup.Group
		group.SetLimit(olderAtOnce)
		for _, r := range records {
			if markers != (r.Length == 0 || path.Base(r.Name) == ufs.Marker) {
				continue
			}
			group.Go(func() error {
				if err := l.putOlder(r); err != nil {
					if ufs.Errno(err) != syscall.ESTALE && l.ctx.Err() == nil { // or it has been replaced, or another leader goes on
						l.Logger.Warn("cannot persist a change; will retry", "kind", "put", "path", l.pathOf(r), "reason", err)
					}
					mu.Lock()
					defer mu.Unlock()
					failed[r.File] = err
				}
				return nil
			})
		}
		_ = group.Wait() // each keeps its own error
	}
	return failed
}

// putOlder persists one file. It takes the gate when the bytes are about to get their name.
func (l *Log) putOlder(r *metastore.Record) error {
	m := l.mountOf(r.Mount)
	at := path.Join(m.Path, r.Name)
	if err := errors.Join(stopped(m), followed(m, at)); err != nil {
		return err
	}
	r.Token, r.Tried = fmt.Sprintf("%s-file-%x", l.Cluster, r.File), true
	k, held := &task{Record: r, repeated: true}, false
	defer func() {
		if held {
			l.gate.Release(whole)
		}
	}()
	err := l.performOlder(l.ctx, m, k, func() error {
		if !held {
			if err := l.gate.Acquire(l.ctx, whole); err != nil {
				return err
			}
			held = true
		}
		if n, p, err := l.Store.Get(r.File); err != nil || p != at || n.Outdated != r.Over.Version {
			return errorf(at, syscall.ESTALE, "%s was moved or replaced", at)
		}
		return nil
	})
	if err != nil {
		return err
	}
	if held {
		defer l.looks.committed(outcome{paths: []string{at}})
	}
	set := metastore.SetAttribute{Header: l.Leader.Header(), Path: at, IfID: r.File, Persistence: new(metastore.Persisted), Version: &k.settled.Version}
	if _, err := l.Leader.ProposeReserved(l.ctx, set); err != nil {
		return err
	}
	l.Workers.MarkPersistedOnHolders([]int64{r.File})
	return nil
}

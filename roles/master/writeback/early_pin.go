package writeback

import (
	"context"
	"syscall"
	"time"

	"goosefs/metastore"
)

// recallLimit is how long a change waits for the writer of a pinned upload to publish its file.
const recallLimit = 2 * time.Minute

// pin makes an upload [metastore.Pinned] if it can be, and returns its record.
func (l *Log) pin(ctx context.Context, r *metastore.Record) (*metastore.Record, error) {
	if r.Binding != metastore.Follows {
		return r, nil
	}
	step := metastore.Step{Seq: r.Seq, Kind: metastore.Pin, Token: r.Token}
	if _, err := l.Leader.ProposeReserved(ctx, metastore.Advance{Header: l.Leader.Header(), Steps: []metastore.Step{step}}); err != nil {
		return nil, err
	}
	now, _ := l.Store.Record(r.Seq)
	if now == nil || now.Binding == metastore.Displaced {
		return nil, errGivenUp()
	}
	return now, nil
}

// recall has the writer of a pinned upload publish its file, and returns when the upload is no longer in the way. The writer hears of that
// in the answer to [Log.SendEarly], which it calls at least once a second.
func (l *Log) recall(ctx context.Context, r *metastore.Record) error {
	u := l.early.of(l.ctx, r.Seq)
	u.recalls.Add(1)
	defer u.recalls.Add(-1)
	began := time.Now()
	return l.until(ctx, func(uint64) (bool, error) {
		if now, _ := l.Store.Record(r.Seq); now == nil || now.File != 0 || now.Tried {
			return true, nil
		}
		if time.Since(began) < recallLimit {
			return false, nil
		}
		at := l.pathOf(r)
		return false, errorf(at, syscall.EBUSY, "a file that is larger than the cache is being uploaded as %s, and its mount cannot store it yet", at)
	})
}

package client

import (
	"context"
	"errors"
	"io/fs"

	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"
)

// Dropped lists the files whose written bytes a mount could not publish. Only superusers get names and reasons.
func (f *FS) Dropped(ctx context.Context, q wire.DroppedQuery) (wire.DroppedFiles, error) {
	req := &clusterpb.BacklogRequest{Path: q.Path, Dropped: &clusterpb.DroppedQuery{Host: f.cfg.Host, Point: q.Point}, Most: 1}
	report, err := f.askBacklog(ctx, req)
	if errors.Is(err, fs.ErrPermission) {
		req.Most = 0
		report, err = f.askBacklog(ctx, req)
	}
	return wire.DroppedFilesOf(report.GetDropped()), err
}

// Dropped is the mount's ledger of the writes that it could not publish. The session takes them to each leader.
func (s *Session) Dropped() *wire.DroppedLedger { return s.dropped }

// deliverDropped returns when the leader has the ledger's changes. Without a stream it does not wait: the next first report has them.
func (s *Session) deliverDropped() {
	s.mu.Lock()
	defer s.mu.Unlock()
	_, _ = s.requestLocked(context.Background(), &clusterpb.SessionReport{}) // only a context can make it fail
}

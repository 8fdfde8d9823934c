package client

import (
	"context"
	"iter"
	"strings"
	"time"

	"goosefs/internal/retry"
	"goosefs/internal/wire/clusterpb"

	"google.golang.org/grpc"
)

// feedSilence is after how long without a batch the leader is looked for again. It sends one every second.
const feedSilence = 5 * time.Second

// FeedOptions are those of [FS.Feed].
type FeedOptions struct {
	Cursor string // after which to begin; empty: now
	Cached bool   // the masters neither load the tree for this call nor compare it with its source
}

// FeedBatch is some changes, or none.
type FeedBatch struct {
	Changes []FeedChange
	Cursor  string // after them
	Warning string // why changes in the source may be missing; mostly empty
}

// FeedChange is one change of a path.
type FeedChange struct {
	Cursor     string
	Kind       string // create, write, remove, rename or attributes
	Path       string
	From       string // of a rename
	Dir        bool
	Populated  bool // a created directory was moved here with entries, which get no changes of their own
	Length     int64
	Time       time.Time
	FromSource bool
}

// Feed yields the changes at and below a path that the caller may list, in order and each once, across leaders. The first batch has no
// changes, and its cursor is where the feed begins. It ends only with an error. ERANGE says that the cursor is too old, which also
// happens to a caller that reads too slowly.
func (f *FS) Feed(ctx context.Context, path string, o FeedOptions) iter.Seq2[FeedBatch, error] {
	return func(yield func(FeedBatch, error) bool) {
		for cursor := o.Cursor; ; retry.Sleep(ctx, reconnectPause) {
			req := &clusterpb.FeedRequest{Path: path, Cursor: cursor, Cached: o.Cached}
			s, err := callLeader(ctx, &f.connection, "watch", path, func(ctx context.Context, conn *grpc.ClientConn) (*feedStream, error) {
				return openFeed(ctx, conn, req)
			})
			if err != nil {
				yield(FeedBatch{}, err)
				return
			}
			// Why a stream ends does not matter: if the reason lasts, the next one is refused.
			for batch := range s.batches(ctx) {
				if cursor = batch.GetCursor(); !yield(feedBatchOf(batch), nil) {
					return
				}
			}
		}
	}
}

// feedStream is a stream whose first batch has come.
type feedStream struct {
	stream grpc.ServerStreamingClient[clusterpb.FeedBatch]
	first  *clusterpb.FeedBatch
	cancel context.CancelFunc
}

// openFeed returns a stream that outlives ctx.
func openFeed(ctx context.Context, conn *grpc.ClientConn, req *clusterpb.FeedRequest) (_ *feedStream, err error) {
	lasting, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer context.AfterFunc(ctx, cancel)()
	s := &feedStream{cancel: cancel}
	if s.stream, err = clusterpb.NewFeedClient(conn).WatchChanges(lasting, req); err == nil {
		s.first, err = s.stream.Recv()
	}
	if err != nil {
		cancel()
		return nil, err
	}
	return s, nil
}

// batches yields until the stream breaks or falls silent, or ctx ends.
func (s *feedStream) batches(ctx context.Context) iter.Seq[*clusterpb.FeedBatch] {
	return func(yield func(*clusterpb.FeedBatch) bool) {
		defer s.cancel()
		defer context.AfterFunc(ctx, s.cancel)()
		var err error
		for batch := s.first; err == nil && yield(batch); {
			silent := time.AfterFunc(feedSilence, s.cancel)
			batch, err = s.stream.Recv()
			silent.Stop()
		}
	}
}

func feedBatchOf(b *clusterpb.FeedBatch) FeedBatch {
	batch := FeedBatch{Cursor: b.GetCursor(), Warning: b.GetWarning()}
	for _, c := range b.GetChanges() {
		batch.Changes = append(batch.Changes, FeedChange{
			Cursor: c.GetCursor(), Kind: strings.ToLower(c.GetKind().String()), Path: string(c.GetPath()), From: string(c.GetFrom()),
			Dir: c.GetDir(), Populated: c.GetPopulated(), Length: c.GetLength(), Time: time.UnixMilli(c.GetTimeMs()), FromSource: c.GetFromSource(),
		})
	}
	return batch
}

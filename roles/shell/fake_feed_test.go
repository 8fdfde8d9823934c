package shell

import (
	"context"
	"iter"
	"syscall"
	"time"

	"goosefs/internal/client"
)

// Feed has some changes after the cursor "1", and is then interrupted.
func (f *fakeCluster) Feed(_ context.Context, path string, o client.FeedOptions) iter.Seq2[client.FeedBatch, error] {
	at := time.Unix(1e9, 0)
	return func(yield func(client.FeedBatch, error) bool) {
		if o.Cursor == "0" {
			yield(client.FeedBatch{}, faultf("watch", path, syscall.ERANGE, "The cursor 0 is too old"))
			return
		}
		_ = yield(client.FeedBatch{Cursor: "1"}, nil) && yield(client.FeedBatch{Cursor: "6", Warning: "the source is down", Changes: []client.FeedChange{
			{Cursor: "2", Kind: "create", Path: path + "/two\nlines", Time: at, FromSource: true},
			{Cursor: "3", Kind: "rename", From: path + "/a", Path: path + "/b", Dir: true, Time: at},
			{Cursor: "4", Kind: "create", Path: path + "/d", Dir: true, Populated: true, Time: at},
			{Cursor: "5", Kind: "write", Path: path + "/f", Length: 7, Time: at},
		}}, nil) && yield(client.FeedBatch{}, context.Canceled)
	}
}

package write

import (
	"context"
	"slices"
	"sync/atomic"
	"testing"

	"goosefs/internal/client"
	"goosefs/internal/wire"
	"goosefs/internal/wire/pb"
	"goosefs/test/rolestest"
	"goosefs/ufs"
	"goosefs/ufs/scheme"
)

// stalling is a store whose first upload is filled, and whose worker then says nothing more.
type stalling struct {
	ufs.UFS
	ufs.Changer
	first  *atomic.Bool
	filled chan struct{}
}

func (s stalling) Fill(ctx context.Context, name, upload string) (ufs.Filler, error) {
	f, err := s.Changer.Fill(ctx, name, upload)
	if err != nil || !s.first.CompareAndSwap(false, true) {
		return f, err
	}
	return stallingFiller{f, s.filled}, nil
}

type stallingFiller struct {
	ufs.Filler
	filled chan struct{}
}

func (f stallingFiller) Finish(ctx context.Context) (string, error) {
	_, err := f.Filler.Finish(ctx)
	close(f.filled)
	if err == nil {
		<-ctx.Done()
		err = ctx.Err()
	}
	return "", err
}

// A worker dies just after it has sent a file, and the file is moved to another directory. Nothing of the first upload stays.
func TestUploadOfADeadWorker(t *testing.T) {
	t.Parallel()
	first, filled := new(atomic.Bool), make(chan struct{})
	c := rolestest.Start(t, rolestest.Options{Masters: 1, Workers: 1, OpenUFS: func(uri string, options map[string]string) (ufs.UFS, string, error) {
		u, kind, err := scheme.Open(uri, options)
		return stalling{u, u.(ufs.Changer), first, filled}, kind, err
	}})
	f, data := c.Client(), randomBytes(1, 2<<20)
	put(t, f, "/tmp/out", data, client.CreateOptions{Recursive: true, Type: client.AsyncThrough})
	<-filled
	c.StopWorker(0)
	if err := f.Rename(wire.WithWriteWish(t.Context(), wire.WriteWish{Chosen: pb.WritePType_ASYNC_THROUGH}), "/tmp/out", "/out"); err != nil {
		t.Fatal(err)
	}
	c.StartWorker(0)
	if err := f.Flush(t.Context(), "/", nil); err != nil {
		t.Fatal(err)
	}
	inFolder(t, c, "/out", data)
	if names := folder(t, c); !slices.Equal(names, []string{"/out"}) {
		t.Errorf("in the under file system: %v", names)
	}
}

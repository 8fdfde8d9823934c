package write

import (
	"errors"
	"syscall"
	"testing"

	"goosefs/internal/client"
	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"
	"goosefs/test/rolestest"
)

// What exceeds the quota of a directory, or of one above it, is refused; there is room again when something is removed.
func TestQuota(t *testing.T) {
	c := rolestest.Start(t, rolestest.Options{Masters: 1, Workers: 1, BlockSize: blockSize})
	f, ctx := c.Client(), t.Context()
	if err := f.Mkdir(ctx, "/home/ann", client.MkdirOptions{Recursive: true}); err != nil {
		t.Fatal(err)
	}
	for path, quota := range map[string]int64{"/home": 3 * blockSize, "/home/ann": 2 * blockSize} {
		if err := f.ChangeSettings(ctx, path, client.SettingsChange{Quota: &quota}); err != nil {
			t.Fatal(err)
		}
	}
	write := func(path string, size int64) error {
		w, err := f.CreateFile(ctx, path, client.CreateOptions{Type: client.MustCache})
		if err != nil {
			return err
		}
		if _, err := w.Write(randomBytes(1, size)); err != nil {
			return errors.Join(err, w.Cancel())
		}
		return w.Close()
	}
	for _, step := range []struct {
		path string
		size int64
		want error
	}{
		{"/home/ann/a", blockSize, nil}, {"/home/ann/b", 2 * blockSize, syscall.EDQUOT}, {"/home/ann/c", blockSize, nil},
		{"/home/ann/d", 1, syscall.EDQUOT}, {"/home/e", 2 * blockSize, syscall.EDQUOT}, {"/home/f", blockSize, nil}, {"/elsewhere", 4 * blockSize, nil},
	} {
		if err := write(step.path, step.size); !errors.Is(err, step.want) {
			t.Errorf("%s: %v, want %v", step.path, err, step.want)
		}
	}
	if err := f.Remove(ctx, "/home/ann/a", client.RemoveOptions{}); err != nil {
		t.Fatal(err)
	}
	if err := write("/home/ann/again", blockSize); err != nil {
		t.Error(err)
	}
}

// A client that got no answer asks again. The file is there by then, and counts once.
func TestQuotaOfRepeatedCall(t *testing.T) {
	c := rolestest.Start(t, rolestest.Options{Masters: 1, Workers: 1, BlockSize: blockSize})
	f, ctx := c.Client(), t.Context()
	if err := errors.Join(f.Mkdir(ctx, "/full", client.MkdirOptions{}), f.ChangeSettings(ctx, "/full", client.SettingsChange{Quota: new(int64(100))})); err != nil {
		t.Fatal(err)
	}
	file := written(t, f, randomBytes(1, 100))
	conn, err := wire.Dial(c.Net.Host("client"), rolestest.MasterName(0)+":9200")
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	req := &clusterpb.PublishRequest{Path: "/full/file", Operation: []byte("0123456789abcdef"), Id: file.ID, Length: file.Length, Mode: 0o644}
	for range 2 {
		if _, err := clusterpb.NewWritesClient(conn).Publish(ctx, req); err != nil {
			t.Fatal(err)
		}
	}
	req.Operation, req.Path = []byte("fedcba9876543210"), "/full/other"
	if _, err := clusterpb.NewWritesClient(conn).Publish(ctx, req); !errors.Is(wire.FromStatus("publish", req.Path, err), syscall.EDQUOT) {
		t.Errorf("another file: %v", err)
	}
}

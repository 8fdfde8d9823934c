package master_test

import (
	"syscall"
	"testing"

	"goosefs/internal/client"
)

// A call that means a directory which has been moved does not act in the one that has taken its name.
func TestCallInAMovedDirectory(t *testing.T) {
	t.Parallel()
	c := company(t, 1)
	ctx, f, eve := t.Context(), c.Client(), c.ClientOf("eve")
	number := func(path string) int64 {
		info, err := f.Stat(ctx, path, client.StatOptions{})
		must(t, err)
		return info.FileNumber()
	}
	for _, dir := range []string{"/d", "/next", "/next/kept", "/gone"} {
		must(t, f.Mkdir(ctx, dir, client.MkdirOptions{Mode: 0o700}))
	}
	d, gone := number("/d"), number("/gone")
	inD := client.Expect(ctx, "/d", d)
	_, err := f.Stat(inD, "/d/absent", client.StatOptions{})
	want(t, err, syscall.ENOENT, "")

	must(t, f.Rename(ctx, "/d", "/old"))
	_, err = f.Stat(inD, "/d/absent", client.StatOptions{})
	want(t, err, client.ErrMoved, "")
	for _, err := range f.List(inD, "/d", client.StatOptions{}) {
		want(t, err, client.ErrMoved, "")
	}

	must(t, f.Rename(ctx, "/next", "/d"))
	want(t, f.Remove(inD, "/d/kept", client.RemoveOptions{}), client.ErrMoved, "")
	want(t, f.Rename(inD, "/d/kept", "/d/lost"), client.ErrMoved, "")
	want(t, f.Mkdir(inD, "/d/new", client.MkdirOptions{}), client.ErrMoved, "")
	wantNames(t, f, "/d", false, "kept")
	must(t, f.Mkdir(client.Expect(ctx, "/old", d), "/old/new", client.MkdirOptions{}))

	must(t, f.Remove(ctx, "/gone", client.RemoveOptions{}))
	_, err = f.Stat(client.Expect(ctx, "/gone", gone), "/gone/absent", client.StatOptions{})
	want(t, err, syscall.ENOENT, "")

	must(t, f.Mkdir(ctx, "/gone", client.MkdirOptions{}))
	want(t, f.Mkdir(client.Expect(ctx, "/gone", gone), "/gone/new", client.MkdirOptions{}), client.ErrMoved, "")

	for _, guess := range []string{"/d/kept", "/d/wrong"} { // the answer tells nothing of a closed directory
		_, err = eve.Stat(client.Expect(ctx, guess, number("/d/kept")), "/absent", client.StatOptions{})
		want(t, err, syscall.ENOENT, "")
	}
}

package write

import (
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"goosefs/internal/client"
	"goosefs/internal/wire"
	"goosefs/internal/wire/pb"
	"goosefs/test/rolestest"
)

// Outside all sources no call makes or changes a file, unless the caller or the directory asks for the cache alone.
func TestWritesNeedASource(t *testing.T) {
	t.Parallel()
	c := rolestest.Start(t, rolestest.Options{Masters: 1, Workers: 1, BlockSize: blockSize, NoRoot: true})
	f, ctx, source, data := c.Client(), t.Context(), t.TempDir(), randomBytes(1, 100)
	succeeds(t, os.Mkdir(filepath.Join(source, "d"), 0o755), os.WriteFile(filepath.Join(source, "d/f"), data, 0o644),
		f.Mount(ctx, "/data", source, client.MountOptions{}), f.Symlink(ctx, "f", "/data/d/link", client.SymlinkOptions{}))
	put(t, f, "/old", data, client.CreateOptions{Type: client.MustCache})
	old := stat(t, f, "/old")
	id, err := f.Reserve(ctx)
	succeeds(t, err)

	official := pb.NewFileSystemMasterClientServiceClient(c.Conn(0))
	second := func(_ any, err error) error { return err }
	officialCreate := func(p string, o *pb.CreateFilePOptions) error {
		return wire.FromStatus("create", p, second(official.CreateFile(ctx, &pb.CreateFilePRequest{Path: &p, Options: o})))
	}
	later, empty := client.AsyncThrough, client.NewBytes{ID: id.ID}
	for name, err := range map[string]error{
		"create":             second(f.Create(ctx, "/new/f", client.CreateOptions{Default: client.CacheThrough, Recursive: true})),
		"create as chosen":   second(f.Create(ctx, "/new", client.CreateOptions{Type: client.Through})),
		"create of no type":  officialCreate("/new", nil),
		"touch":              f.Touch(ctx, "/new"),
		"publish":            second(f.Publish(ctx, client.Publication{Path: "/new", Default: later})),
		"replace":            second(f.Publish(ctx, client.Publication{Path: "/old", Over: client.OverAnyFile, Default: later})),
		"truncate":           second(f.Patch(ctx, "/old", client.Patch{Number: old.ID, Bytes: empty, Cut: new(int64(0)), Default: later})),
		"link":               second(f.Link(ctx, old, "/new", empty, later)),
		"symlink":            f.Symlink(ctx, "old", "/new", client.SymlinkOptions{}),
		"rename a file":      f.Rename(ctx, "/data/d/f", "/new"),
		"rename over a file": f.Replace(ctx, "/data/d/f", "/old"),
		"rename a directory": f.Rename(ctx, "/data/d", "/new"),
		"copy job":           second(f.StartCopy(ctx, "/data/d", "/new", client.CopyOptions{Default: later})),
		"move job":           second(f.StartCopy(ctx, "/data/d/f", "/new", client.CopyOptions{Default: later, Move: true})),
	} {
		t.Run(name, func(t *testing.T) { wants(t, err, syscall.EROFS, "outside all sources") })
	}
	gone(t, f, "/new")
	same(t, f, "/data/d/f", data)

	// What is there can be moved, also into a source.
	succeeds(t, f.Mkdir(ctx, "/dir", client.MkdirOptions{}), f.Rename(ctx, "/old", "/dir/old"), f.Rename(ctx, "/dir", "/moved"))
	ended(t, f, startCopy(t, f, "/moved", "/data/moved", client.CopyOptions{Default: client.CacheThrough, Move: true}).ID)
	gone(t, f, "/moved")
	if stored, err := os.ReadFile(filepath.Join(source, "moved/old")); string(stored) != string(data) {
		t.Errorf("the source has %d bytes of the moved file: %v", len(stored), err)
	}

	succeeds(t, officialCreate("/asked", &pb.CreateFilePOptions{WriteType: pb.WritePType_MUST_CACHE.Enum()}))
	ended(t, f, startCopy(t, f, "/data/d", "/copy", client.CopyOptions{Type: client.MustCache}).ID)
	same(t, f, "/copy/f", data)
	if link := stat(t, f, "/copy/link"); link.Symlink != "f" {
		t.Errorf("the copy of a link leads to %q", link.Symlink)
	}
	succeeds(t, f.ChangeSettings(ctx, "/copy", client.SettingsChange{Properties: map[string]string{"goosefs.user.file.writetype.default": "MUST_CACHE"}}),
		f.Touch(ctx, "/copy/touched"), officialCreate("/copy/of-no-type", nil))
}

package s3

import (
	"testing"
	"time"

	"goosefs/test/s3test"
	"goosefs/test/wait"
	"goosefs/ufs"
)

func TestAttributes(t *testing.T) {
	g := s3test.Start(t, false)
	t.Parallel()
	bucket := g.Bucket(t)
	testAttributes(t, func() ufs.UFS { return mount(t, g, "s3://"+bucket, nil).UFS })
}

// testAttributes checks what real stores differ in: metadata of markers, and the time of an object that is copied onto itself.
func testAttributes(t *testing.T, mount func() ufs.UFS) {
	ctx, u := t.Context(), mount()
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	describe := func(name string) ufs.Info {
		t.Helper()
		other, began := mount(), time.Now()
		info, err := other.Stat(ctx, name)
		check(err)
		found := []ufs.Info{info}
		check(ufs.KeeperOf(other).Describe(ctx, ufs.Parent(name), found, began, func(ufs.Info) bool { return true }))
		return found[0]
	}
	for _, dir := range []string{"d", "d/e"} {
		_, err := ufs.KeeperOf(u).PutDirWith(ctx, dir, ufs.Attributes{Mode: 0o700, HasMode: true})
		check(err)
	}
	_, err := u.(ufs.Changer).PutFile(ctx, ufs.Draft{Name: "d/e/link", Token: "t", Attributes: &ufs.Attributes{Link: "x"}}, []byte("x"))
	check(err)
	if got := describe("d/e/link").Attributes; got == nil || got.Link != "x" {
		t.Errorf("the link has %+v", got)
	}

	before := map[string]ufs.Info{}
	for name, size := range map[string]int{"empty": 0, "small": 1, "large": 2 << 20} {
		_, err := u.(ufs.Changer).PutFile(ctx, ufs.Draft{Name: name, Token: "t"}, make([]byte, size))
		check(err)
		before[name] = describe(name)
	}
	for name, old := range before {
		wait.Until(t, "the store's clock has passed the object's second", func() bool { return !describe(name).Described.Before(old.ModTime) })
		_, err := ufs.KeeperOf(u).ReplaceAttributes(ctx, ufs.Object{Name: name, Version: old.Version}, ufs.Attributes{Mode: 0o700, HasMode: true})
		check(err)
		if now := describe(name); now.Attributes == nil || now.Attributes.Mode != 0o700 || !now.ModTime.After(old.ModTime) || now.Size != old.Size {
			t.Errorf("%s was %+v, and is %+v", name, old, now)
		}
	}
}

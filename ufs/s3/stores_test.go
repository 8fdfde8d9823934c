package s3

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"goosefs/test/s3test"
	"goosefs/test/ufstest"
	"goosefs/ufs"

	"golang.org/x/sync/errgroup"
)

// twoPages are 1,402 files, whose order by key is not that by tree.
func twoPages() []string {
	names := []string{"ds/train.txt", "ds/z"}
	for i := range 1400 {
		dir := "train-aug"
		if i < 300 {
			dir = "train"
		}
		names = append(names, fmt.Sprintf("ds/%s/f%04d", dir, i))
	}
	return names
}

// wantFiles wants the listing of the tree, and those of its directories, to show these files.
func wantFiles(t *testing.T, u ufs.UFS, names []string) {
	t.Helper()
	want := slices.Sorted(slices.Values(names))
	tree := ufstest.Tree(t, u.(ufs.Flat), "")
	maps.DeleteFunc(tree, func(_ string, info ufs.Info) bool { return info.Dir })
	if got := slices.Sorted(maps.Keys(tree)); !slices.Equal(got, want) {
		t.Errorf("the tree has %d files, want %d", len(got), len(want))
	}
	for dir, count := range map[string]int{"ds": 4, "ds/train": 300, "ds/train-aug": 1100} {
		if all, err := ufstest.Collect(t.Context(), u, dir); err != nil || len(all) != count {
			t.Errorf("%s has %d entries, want %d: %v", dir, len(all), count, err)
		}
	}
}

func TestSeaweedFS(t *testing.T) {
	g := s3test.StartSeaweedFS(t)
	t.Parallel()          // it gets ready while other tests run
	bucket := g.Bucket(t) // each has volumes of its own
	var folders atomic.Int32
	open := func(t *testing.T) ufstest.Fixture {
		f := mount(t, g, fmt.Sprintf("s3://%s/set %d", bucket, folders.Add(1)), map[string]string{partSize: "5MB"})
		f.Hidden = func(name string) bool { return strings.Contains(name, `\`) } // it becomes a slash
		f.Cannot = map[string]string{"SpliceCanceled": "SeaweedFS takes parts of an upload that was canceled"}
		return f
	}
	patient := ufs.Retry{Attempts: 1000, Max: time.Second, Budget: time.Minute}
	if err := patient.Do(t.Context(), func() error { // until a volume server has joined
		if err := g.Put(t.Context(), bucket, "first", ufstest.Bytes(1<<20)); err != nil {
			return &ufs.Reason{Errno: syscall.EAGAIN, Text: err.Error(), Temporary: true}
		}
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	t.Run("Suite", func(t *testing.T) { ufstest.Run(t, open) })
	t.Run("Changer", func(t *testing.T) { ufstest.RunChanger(t, open) })
	t.Run("Attributes", func(t *testing.T) {
		testAttributes(t, func() ufs.UFS { return mount(t, g, "s3://"+bucket+"/attributes", nil).UFS })
	})
	t.Run("EmptiedDirectories", func(t *testing.T) {
		f := open(t)
		f.Put(t, "a/b/f", nil)
		f.Remove(t, "a/b/f")
		if err := errors.Join(f.UFS.(ufs.Changer).RemoveDirs(t.Context(), []string{"a/b", "a"})...); err != nil {
			t.Fatal(err)
		}
		_, err := f.UFS.Stat(t.Context(), "a")
		ufstest.WantErrno(t, err, syscall.ENOENT)
	})
	t.Run("TwoPages", func(t *testing.T) {
		var group errgroup.Group
		group.SetLimit(8)
		for _, name := range twoPages() {
			group.Go(func() error { return g.Put(t.Context(), bucket, "pages/"+name, nil) })
		}
		if err := group.Wait(); err != nil {
			t.Fatal(err)
		}
		wantFiles(t, mount(t, g, "s3://"+bucket+"/pages", nil).UFS, twoPages())
	})
}

// rclone lists by the time of modification, and repeats common prefixes on each page.
func TestRclone(t *testing.T) {
	t.Parallel()
	root, names := t.TempDir(), twoPages()
	for i, name := range names {
		file, modified := filepath.Join(root, "bucket", name), time.Unix(1e9+int64(i*997%len(names)), 0)
		err := os.MkdirAll(filepath.Dir(file), 0o755)
		if err == nil {
			err = os.WriteFile(file, []byte(name), 0o644)
		}
		if err == nil {
			err = os.Chtimes(file, modified, modified)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	u := mount(t, s3test.StartRclone(t, root), "s3://bucket", nil).UFS
	wantFiles(t, u, names)
	info, err := u.Stat(t.Context(), names[7])
	if err != nil {
		t.Fatal(err)
	}
	if got, err := ufstest.Read(t.Context(), u, names[7], info.Version, 0, info.Size); err != nil || string(got) != names[7] {
		t.Errorf("read %q, %v", got, err)
	}
}

package ufstest

import (
	"errors"
	"syscall"
	"testing"
	"time"

	"goosefs/ufs"
)

// testTrees removes a directory by [ufs.Trees], which is interrupted and repeated.
func testTrees(t *testing.T, f Fixture) {
	u := f.UFS
	trees, able := u.(ufs.Trees)
	if !able {
		return
	}
	ctx := t.Context()
	interrupted := errors.New("interrupted")
	must(t, ufs.MkdirAll(ctx, u, "top/a/b"))
	must(t, u.Mkdir(ctx, "top/empty", 0o755))
	write(t, u, "top/a/b/f", Bytes(10), 0o644)
	write(t, u, "top/a.txt", Bytes(20), 0o644)
	if err := trees.RemoveTree(ctx, "top", time.Time{}, true, func(int) error { return interrupted }); !errors.Is(err, interrupted) {
		t.Fatalf("the removal was not interrupted: %v", err)
	}
	goOn := func(int) error { return nil }
	must(t, trees.RemoveTree(ctx, "top", stat(t, u, "top/a.txt").ModTime.Add(-time.Hour), false, goOn))
	stat(t, u, "top/a.txt") // it is newer
	for _, hidden := range []bool{false, true} {
		must(t, trees.RemoveTree(ctx, "top", time.Time{}, hidden, goOn))
		_, err := u.Stat(ctx, "top/a.txt")
		WantErrno(t, err, syscall.ENOENT)
	}
	if !f.Kept {
		_, err := u.Stat(ctx, "top")
		WantErrno(t, err, syscall.ENOENT)
	}
}

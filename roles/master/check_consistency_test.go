package master_test

import (
	"context"
	"slices"
	"testing"

	"goosefs/test/mem"
	"goosefs/ufs"
)

// copying is a bucket that has made the present object of one name as a copy.
type copying struct {
	mem.Bucket
	name string
}

func (b copying) Unchanged(_ context.Context, name string, _, _ ufs.Info) bool { return name == b.name }

// The copy of a large object has another token, and is the same file.
func TestCopyOfAMoveIsConsistent(t *testing.T) {
	t.Parallel()
	src := copying{mem.Bucket{UFS: mem.New()}, "copied"}
	put(t, src, "copied", "old")
	put(t, src, "rewritten", "old")
	m := alone(t, quickRetries, map[string]ufs.UFS{"mem://root": src})
	wantNames(t, m.FS, "/", false, "copied", "rewritten")
	put(t, src, "copied", "old")
	put(t, src, "rewritten", "new")
	for path, wrong := range map[string][]string{"/": {"/rewritten"}, "/copied": nil, "/rewritten": {"/rewritten"}} {
		if got, err := m.CheckConsistency(t.Context(), path); err != nil || !slices.Equal(got, wrong) {
			t.Errorf("%s: %v, %v", path, got, err)
		}
	}
}

package blockcache

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

func TestCheck(t *testing.T) {
	of := func(dirs ...string) Options {
		tier := Tier{Alias: "SSD"}
		for _, path := range dirs {
			tier.Dirs = append(tier.Dirs, Dir{Path: path, Quota: 1 << 20})
		}
		return Options{Tiers: []Tier{tier}}
	}
	a, b, fresh := t.TempDir(), t.TempDir(), filepath.Join(t.TempDir(), "new")
	for _, path := range []string{a, b} {
		c, err := Open(of(path))
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
	}
	if _, err := Check(of(a, b), nil); err == nil || !strings.Contains(err.Error(), "belongs to worker") {
		t.Errorf("the directories of two workers: %v", err)
	}
	if _, err := Check(of(a, a), nil); err == nil {
		t.Error("a directory is accepted twice")
	}
	for _, path := range []string{a, b} {
		if err := os.WriteFile(filepath.Join(path, "blocks", "1.idx"), header{info: FileInfo{ID: 1, Length: 1, BlockSize: 1 << 20}, kept: true}.encode(), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	abandoned, err := Check(of(a, fresh), []string{a, b, t.TempDir()})
	if _, missing := os.Stat(fresh); err != nil || missing == nil || !slices.Equal(abandoned, []string{b}) {
		t.Errorf("%q are abandoned: %v", abandoned, err)
	}
}

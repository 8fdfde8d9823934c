package shell

import (
	"slices"
	"strings"
	"testing"
	"time"

	"goosefs/internal/client"
	"goosefs/ufs/frozen"
)

func TestNamespacePath(t *testing.T) {
	roots := map[string]string{"/mnt/g": "/", "/mnt/g/sub": "/other", "/data": "/data/train"}
	has := strings.Fields("/ /data /data/train /data/train/a /data/b /other")
	for typed, want := range map[string]string{
		"/mnt/g": "/", "/mnt/g/data/": "/data", "/mnt/g/new/*": "/new/*", "/mnt/g/sub/x": "/other/x", "b": "/data/b", "../..": "../..",
		"/mnt/goose": "/mnt/goose", "goosefs://m/mnt/g": "goosefs://m/mnt/g",
		"/data/b": "/data/b", "/data/new": "/data/new", "/data/a": "/data/train/a",
	} {
		if got := namespacePath(typed, "/mnt/g/data", roots, func(p string) bool { return slices.Contains(has, p) }); got != want {
			t.Errorf("%s means %s, want %s", typed, got, want)
		}
	}
}

func TestWorkerName(t *testing.T) {
	s := &session{}
	s.env.resolve = func(host string) []string { return map[string][]string{"w1": {"10.0.0.1"}, "own": {"127.0.1.1"}}[host] }
	s.env.isHere = func(host string) bool { return host == "10.0.0.2" }
	workers := []client.Worker{{Host: "10.0.0.1"}, {Host: "10.0.0.2"}, {Host: "w3"}}
	for typed, want := range map[string]string{"w1": "10.0.0.1", "w1:9203": "10.0.0.1:9203", "own": "10.0.0.2", "w3": "w3", "w4": "w4"} {
		if got := s.workerName(typed, workers); got != want {
			t.Errorf("%s is %s, want %s", typed, got, want)
		}
	}
}

func TestSnapshotSeries(t *testing.T) {
	one := func(name, tree string, flaws int64) snapshot {
		return snapshot{Name: name, Complete: true, Snapshot: frozen.Snapshot{ID: "id", Tree: tree, Flaws: flaws}}
	}
	all := []snapshot{
		one("d-20260101T000000Z", "/a", 0), one("d-20260103T000000Z", "/a", 1), one("d-20260102T000000Z", "/a", 0), one("d-20260104T000000Z", "/a", 0),
		one("d", "/a", 0), one("d-x-20250101T000000Z", "/a", 0), one("d-20250101T000000Z", "/b", 0), one("d-20250101T000000.5Z", "/a", 0),
	}
	if old := surplus(all, "d", "/a", 2); len(old) != 1 || old[0].Name != "d-20260101T000000Z" {
		t.Errorf("these are pruned: %v", old)
	}
	if got := nextInSeries(all, "d", time.Date(2026, 1, 2, 0, 0, 0, 0, time.UTC)); got != "d-20260104T000001Z" {
		t.Errorf("the next is %s", got)
	}
}

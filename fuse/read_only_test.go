package fuse

import (
	"testing"

	"goosefs/internal/client"
)

func TestOnlyRead(t *testing.T) {
	mounts := []client.MountPoint{{Path: "/"}, {Path: "/web", ReadOnly: true}, {Path: "/web/own"}, {Path: "/other", ReadOnly: true}}
	for path, want := range map[string]bool{"/": false, "/web": false, "/web/own": false, "/web/a": true, "/other": true, "/other/x": true, "/others": false} {
		if got := onlyReadIn(mounts, path); got != want {
			t.Errorf("%s: %v", path, got)
		}
	}
	if onlyReadIn(nil, "/x") {
		t.Error("files that are only cached can be written")
	}
}

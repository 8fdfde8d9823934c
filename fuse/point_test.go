package fuse

import (
	"context"
	"os"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"goosefs/internal/client"
	"goosefs/test/wait"
)

// leaveDeadMount leaves what a killed process does.
func leaveDeadMount(t *testing.T, dir string) {
	needRoot(t)
	c, err := Attach(t.Context(), nil, dir, Options{})
	if err != nil {
		t.Fatal(err)
	}
	c.Close()
}

// A mount that has waited for its masters neither covers nor removes what has come to its mount point meanwhile.
func TestMountPointTakenDuringTheStart(t *testing.T) {
	needFuse(t)
	for how, start := range map[string]func(Tree, string) error{
		"Mount": func(tree Tree, dir string) error {
			_, err := Mount(t.Context(), tree, dir, Options{})
			return err
		},
		"Attach": func(tree Tree, dir string) error {
			c, err := Attach(t.Context(), tree, dir, Options{})
			if err == nil {
				c.Close()
			}
			return err
		},
	} {
		for by, errno := range map[string]syscall.Errno{"mount": syscall.EBUSY, "replacement": syscall.EBUSY, "file": syscall.ENOTEMPTY} {
			t.Run(how+"/"+by, func(t *testing.T) {
				dir, slow := emptyDir(t), newMemTree()
				if by == "replacement" {
					leaveDeadMount(t, dir)
				}
				release, result := slow.hold("stat /"), make(chan error, 1)
				go func() { result <- start(slow, dir) }()
				wait.Until(t, "the mount asks for its root", func() bool { return slow.count("stat") > 0 })
				if by == "file" {
					if err := os.WriteFile(dir+"/f", []byte("theirs"), 0o600); err != nil {
						t.Fatal(err)
					}
					defer os.Remove(dir + "/f")
				} else {
					other := newMemTree()
					other.put("/f", []byte("theirs"))
					m, err := Mount(t.Context(), other, dir, Options{UnmountWait: 5 * time.Second})
					if err != nil {
						t.Fatal(err)
					}
					defer m.Unmount(context.Background())
				}
				release()
				wantErrno(t, "the slow mount", <-result, errno)
				wantContent(t, dir+"/f", "theirs")
			})
		}
	}
}

func TestOneOfSimultaneousMountsSucceeds(t *testing.T) {
	needFuse(t)
	for range 10 {
		dir := emptyDir(t)
		mounts := make(chan *Mounted, 4)
		var all sync.WaitGroup
		for range cap(mounts) {
			all.Go(func() {
				if m, err := Mount(t.Context(), newMemTree(), dir, Options{}); err == nil {
					mounts <- m
				} else {
					wantErrno(t, "a later mount", err, syscall.EBUSY)
				}
			})
		}
		if all.Wait(); len(mounts) != 1 {
			t.Fatalf("%d mounts at one point", len(mounts))
		}
		if err := (<-mounts).Unmount(t.Context()); err != nil || mountedAt(dir) {
			t.Fatalf("still mounted: %v", err)
		}
	}
}

// Any user can take the lock of a mount point, so it only delays.
func TestLockOfAMountPoint(t *testing.T) {
	dir := t.TempDir()
	if err := os.Symlink(".", dir+"/link"); err != nil {
		t.Fatal(err)
	}
	synctest.Test(t, func(t *testing.T) {
		waits := func(point string) bool {
			before := time.Now()
			lockPoint(point)()
			return time.Now().After(before)
		}
		unlock := lockPoint(dir)
		if !waits(dir+"/link") || waits(dir+"/other") {
			t.Error("the lock does not cover just the names of its mount point")
		}
		if unlock(); waits(dir) {
			t.Error("the lock stays")
		}
	})
}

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

package shell

import (
	"context"
	"errors"
	"slices"
	"strings"
	"syscall"
	"testing"

	"goosefs/internal/proc"
)

// fakeFuseHost has mounts without processes.
type fakeFuseHost struct{ mounts []fuseMount }

func (h *fakeFuseHost) list() ([]fuseMount, error) {
	return append([]fuseMount{{pid: 97626, mountPoint: "/mnt/people", path: "/people"}}, h.mounts...), nil
}

func (h *fakeFuseHost) start(_ context.Context, m fuseMount, options []string, _ string) (fuseMount, error) {
	if slices.Contains(options, "fails") {
		return m, errors.New("goosefs fuse ended: exit status 1")
	}
	return m, nil
}

func (h *fakeFuseHost) signal(int, syscall.Signal) error { return syscall.EPERM }

func (h *fakeFuseHost) users(string) []proc.MountUser { return nil }

func (h *fakeFuseHost) detach(at string) error {
	if at != "/mnt/left" {
		return errors.New("nothing is mounted there")
	}
	return nil
}

func TestFuseMountOf(t *testing.T) {
	for line, want := range map[string]fuseMount{
		"/usr/bin/goosefs fuse /mnt/a":                            {mountPoint: "/mnt/a", path: "/"},
		"goosefs -Da=b fuse -o ro,acl /mnt/a /data -Dgoosefs.x=1": {mountPoint: "/mnt/a", path: "/data"},
		"/proc/self/exe fuse --o=ro a /data":                      {mountPoint: "/home/x/a", path: "/data"},
		"/proc/self/exe fuse -o ro":                               {},
		"goosefs fs ls /":                                         {},
		"vi fuse x":                                               {},
		"goosefs":                                                 {},
	} {
		got, ok := fuseMountOf(strings.Fields(line), "/home/x")
		if got != want || ok != (want != fuseMount{}) {
			t.Errorf("%s: %+v, %v; want %+v", line, got, ok, want)
		}
	}
}

// endingFuseHost is a mount whose process ends when it is told to.
type endingFuseHost struct {
	fakeFuseHost
	told []syscall.Signal
}

func (h *endingFuseHost) list() ([]fuseMount, error) {
	if len(h.told) > 0 {
		return nil, nil
	}
	return h.fakeFuseHost.list()
}

func (h *endingFuseHost) users(at string) []proc.MountUser {
	return []proc.MountUser{{PID: 7, Name: "vi", Path: at + "/notes"}}
}

func (h *endingFuseHost) signal(_ int, what syscall.Signal) error {
	h.told = append(h.told, what)
	return nil
}

func TestFuseUnmount(t *testing.T) {
	s, h := newStage(), new(endingFuseHost)
	s.fuse = h
	out, stderr, code := s.run("goosefs-fuse", "unmount", "/mnt/people")
	const says = "Unmount fuse at /mnt/people (PID: 97626).\nIt ends when this program has closed its files: vi (PID 7): /mnt/people/notes\n"
	if code != 0 || out != says || !slices.Equal(h.told, []syscall.Signal{syscall.SIGTERM}) {
		t.Errorf("exit %d, %q, %q, told %v", code, out, stderr, h.told)
	}
}

func TestNewestServerOfAMountPoint(t *testing.T) {
	list := []fuseMount{
		{pid: 1, mountPoint: "/a", started: 10}, {pid: 2, mountPoint: "/a", started: 30}, {pid: 3, mountPoint: "/a", started: 20},
		{pid: 4, mountPoint: "/a", started: 40, elsewhere: true}, {pid: 5, mountPoint: "/b", started: 50},
	}
	if m, found := serverAt(list, "/a"); !found || m.pid != 2 {
		t.Errorf("chose %+v", m)
	}
}

func TestOnlyOurMountsAreDetached(t *testing.T) {
	for m, want := range map[proc.Mount]bool{
		{Type: "fuse.goosefs-fuse", Source: "any name"}:                    true,
		{Type: "erofs", Source: "/tmp/goosefs-frozen-7-12/files/metadata"}: true,
		{Type: "erofs", Source: "/dev/loop0"}:                              false,
		{Type: "fuse.sshfs", Source: "host:/goosefs-frozen-7"}:             false,
		{Type: "tmpfs", Source: "goosefs-fuse"}:                            false,
	} {
		if got := isOurs(m); got != want {
			t.Errorf("%+v is ours: %t", m, got)
		}
	}
}

package e2e_test

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"testing"

	"goosefs/test/need"
)

// Both processes of a mount stay within one memory limit while many programs read cold files, or write files that wait for the bucket.
func TestOneLineStaysWithinItsMemory(t *testing.T) {
	need.Long(t, "runs whole clusters")
	need.Root(t)
	const readers, writers = 64, 16
	group := memoryGroup(t, "192M")
	o := newOneLine(t)
	data := make([]byte, 16<<20)
	rand.NewChaCha8([32]byte{}).Read(data)
	shard := func(i int) []byte { return data[i:][:4<<20] }
	for i := range readers {
		o.put(fmt.Sprint("shard", i), shard(i))
	}
	mount := o.command("mount", "--cache", "cache", "--size", "2G", "-o", "rw", o.source, "a")
	limited := exec.Command("sh", append([]string{"-c", `echo $$ >"$0"/cgroup.procs && exec "$@"`, group}, mount.Args...)...)
	limited.Dir, limited.Env = mount.Dir, mount.Env
	o.expect(limited, 0, "is mounted")

	var programs sync.WaitGroup
	for i := range readers {
		programs.Go(func() {
			if got, err := os.ReadFile(o.path("a", fmt.Sprint("shard", i))); err != nil || !bytes.Equal(got, shard(i)) {
				t.Errorf("shard %d: wrong bytes, or %v", i, err)
			}
		})
	}
	programs.Wait()
	o.hold()
	for i := range writers {
		programs.Go(func() {
			if err := os.WriteFile(o.path("a", fmt.Sprint("new", i)), data[i:], 0o644); err != nil {
				t.Error(err)
			}
		})
	}
	programs.Wait()
	o.release()
	o.expect(o.command("umount", "a"), 0, "")
	for i := range writers {
		if got, err := o.store.Get(t.Context(), o.bucket, fmt.Sprint("p/new", i)); err != nil || !bytes.Equal(got, data[i:]) {
			t.Errorf("file %d in the bucket: wrong bytes, or %v", i, err)
		}
	}
	v1, _ := os.ReadFile(filepath.Join(group, "memory.oom_control"))
	v2, _ := os.ReadFile(filepath.Join(group, "memory.events"))
	if events := append(v1, v2...); !bytes.Contains(events, []byte("oom_kill 0\n")) {
		t.Errorf("a process was killed:\n%s", events)
	}
}

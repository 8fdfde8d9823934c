package writeback

import (
	"testing"
	"testing/synctest"
	"time"

	"goosefs/test/mem"
)

// A put waits for the patch that has been announced, but not for ever: its writer may have died.
func TestPutAwaitsAPatch(t *testing.T) {
	for _, comes := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			s := newStand(t, mem.New())
			s.publish("/f", "x", false)
			r, err := s.store.Resolve("/f")
			s.must(nil, err)
			s.AwaitPatch(r.Inode.FileNumber())
			if time.Sleep(patchWait / 2); s.has("f") {
				t.Error("it has not waited")
			}
			if comes {
				s.Patched(r.Inode.FileNumber())
			} else {
				time.Sleep(patchWait / 2)
			}
			if time.Sleep(quietWait); !s.has("f") {
				t.Errorf("it still waits; the patch has come: %t", comes)
			}
		})
	}
}

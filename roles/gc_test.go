package roles

import (
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"testing"
	"time"

	"goosefs/test/wait"
)

func TestGCPercent(t *testing.T) {
	for live, want := range map[uint64]int{0: 400, 1 << 20: 400, 64 << 20: 158, 192 << 20: 108, 4 << 30: 39} {
		if got := gcPercent(live); got != want {
			t.Errorf("%d bytes in use: %d%%, want %d%%", live, got, want)
		}
	}
}

func TestMountGCPercent(t *testing.T) {
	for live, want := range map[uint64]int{0: 400, 4 << 20: 400, 20 << 20: 120, 40 << 20: 27, 56 << 20: 25, 192 << 20: 25} {
		if got := mountGCPercent(256 << 20)(live); got != want {
			t.Errorf("%d bytes in use: %d%%, want %d%%", live, got, want)
		}
	}
}

// A heap that has grown is paced by what it is at the end of the collection, not later.
func TestGCFollowsTheHeap(t *testing.T) {
	t.Setenv("GOGC", "")
	defer debug.SetGCPercent(debug.SetGCPercent(100))
	paceGC(t.Context(), gcPercent)
	held := make([]byte, 320<<20) // with so much, GOGC is below its default
	runtime.GC()
	percent := []metrics.Sample{{Name: "/gc/gogc:percent"}}
	for deadline := time.Now().Add(wait.Limit); ; time.Sleep(time.Millisecond) {
		if metrics.Read(percent); percent[0].Value.Uint64() <= uint64(gcPercent(uint64(len(held)))) {
			break
		}
		if time.Now().After(deadline) {
			t.Fatalf("GOGC is %d with %d bytes in use", percent[0].Value.Uint64(), len(held))
		}
	}
	runtime.KeepAlive(held)
}

package objects

import (
	"fmt"
	"testing"
	"time"

	"goosefs/internal/wire/clusterpb"
)

func TestStalledUploadsGiveWay(t *testing.T) {
	stalled := []idleUpload{{idle: 1, bytes: 30}, {idle: 3, bytes: 0}, {idle: 9, bytes: 10}, {idle: 2, bytes: 20}}
	for held, want := range map[int64]string{60: "[9ns]", 80: "[9ns 2ns]", 81: "[9ns 2ns 1ns]"} {
		workers := []*clusterpb.WorkerStatus{{Live: true, Tiers: []*clusterpb.TierUsage{{Quota: 100, Used: 100, Evictable: 100 - held}}}}
		var got []time.Duration
		for _, u := range chooseAborted(stalled, 5, workers) {
			got = append(got, u.idle)
		}
		if fmt.Sprint(got) != want {
			t.Errorf("with %d bytes held %v are aborted, want %s", held, got, want)
		}
	}
}

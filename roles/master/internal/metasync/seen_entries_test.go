package metasync

import (
	"testing"
	"time"

	"goosefs/metastore"
)

func TestNamesFromAClockThatWasAheadCanGo(t *testing.T) {
	now := time.Now()
	for offset, want := range map[time.Duration]bool{-time.Hour: true, -time.Minute: false, 0: false, 24 * time.Hour: true} {
		at := now.Add(offset).UnixMilli()
		n := &metastore.Inode{Persistence: metastore.Persisted, CreateTime: at, SyncTime: at}
		if got := new(seenEntries).lacks(n, now.Add(-time.Minute).UnixMilli(), now); got != want {
			t.Errorf("loaded %s from now: gone is %v", offset, got)
		}
	}
}

package write

import (
	"testing"

	"goosefs/fuse/draft"
	"goosefs/test/rolestest"
	"goosefs/test/wait"
)

// What a dead process has sent ahead leaves the cache: the next one sends it anew, and may need the room.
func TestNextProcessGivesRoomBack(t *testing.T) {
	c := rolestest.Start(t, rolestest.Options{Masters: 1, Workers: 1, BlockSize: blockSize})
	dir, admin, data := t.TempDir()+"/drafts", c.Client(), randomBytes(1, 6*mib)
	blocks := func() int64 {
		workers, err := admin.Workers(t.Context())
		succeeds(t, err)
		return workers[0].Blocks
	}
	first := draft.New(c.Client(), draft.Options{})
	succeeds(t, first.Resume(dir, nil))
	f, err := first.Create(t.Context(), "/f", 0o600)
	succeeds(t, err)
	for at := 0; at < len(data); at += mib {
		_, err = f.WriteAt(data[at:at+mib], int64(at))
		succeeds(t, err)
	}
	wait.Until(t, "all is sent ahead", func() bool { return blocks() >= 6*mib/blockSize-1 })

	next := draft.New(c.Client(), draft.Options{})
	succeeds(t, next.Resume(dir, map[int64]bool{f.Number(): true}))
	wait.Until(t, "the worker has dropped it", func() bool { return blocks() <= 1 }) // the last block may be completed only now
	succeeds(t, next.Number(f.Number()).Publish(t.Context(), "/f"))
	same(t, admin, "/f", data)
}

package blockcache

import (
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"testing"

	"goosefs/blockcache/pack"
)

// These tests use each part of a cache by itself, on a directory that no Cache has opened.

// oneDir returns resources with one empty directory.
func oneDir(t *testing.T) (*resources, *dir) {
	t.Helper()
	r := &resources{
		log: slog.New(slog.DiscardHandler), open: openOS, changes: newChangeLog(maxChanges),
		fds: newDescriptors(openOS, 16), shared: newSharedFiles(openOS, 16),
	}
	only := &tier{high: 0.5, low: 0.25}
	d := only.addDir(Dir{Path: t.TempDir(), Quota: 8 * mib}, LRU, r)
	r.tiers, r.dirs = []*tier{only}, only.dirs
	if err := d.makeFolders(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(d.packer.closePack)
	return r, d
}

func TestTableForgetsAnEntryWithItsLastHandle(t *testing.T) {
	r, _ := oneDir(t)
	table := &fileTable{resources: r}
	table.files.byID = map[int64]*entry{}
	e, _ := table.acquire(FileInfo{1, 10, mib})
	if other, same := table.acquire(FileInfo{1, 11, mib}); other != e || same {
		t.Fatalf("another length of the id: entry %p, same %v, want %p and false", other, same, e)
	}
	for _, want := range []*entry{e, nil} {
		if table.release(e); table.lookup(1) != want {
			t.Errorf("after a release the entry is %p, want %p", table.lookup(1), want)
		}
	}
}

func TestPackerRemovesThePackWithItsLastRecord(t *testing.T) {
	_, d := oneDir(t)
	if _, err := d.makeShard(packName); err != nil {
		t.Fatal(err)
	}
	content := []byte("a small file")
	record := pack.Record{ID: 1, Length: int64(len(content)), BlockSize: mib, Sums: pack.Sums(content)}
	p, at, _, err := d.packer.addRecord(record, content)
	if err != nil || !exists(d.packPath()) {
		t.Fatalf("a record made no pack: %v", err)
	}
	if d.packer.removeRecord(1, packed{p, at}); exists(d.packPath()) {
		t.Error("the empty pack is still there")
	}
}

func TestEvictorWakesAboveTheHighWatermark(t *testing.T) {
	r, d := oneDir(t)
	ev := &evictor{resources: r, kick: make(chan struct{}, 1)}
	for i, step := range []struct {
		reserved bool
		kicks    int
	}{{true, 0}, {true, 1}, {false, 1}} {
		if ok := ev.reserve(d, 3*mib, false); ok != step.reserved || len(ev.kick) != step.kicks {
			t.Errorf("step %d: reserved %v with %d kicks, want %+v", i, ok, len(ev.kick), step)
		}
	}
}

func TestKeeperMakesAnEmptiedDirectoryAgain(t *testing.T) {
	r, d := oneDir(t)
	kp := &dirKeeper{resources: r}
	remove := func(name string) error { return os.Remove(filepath.Join(d.path, name)) }
	if err := errors.Join(remove("blocks"), kp.prepare(d), kp.identify(), d.makeFolders(), remove(identityName)); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = unlockAll(r.dirs) })
	if d.inPlace() {
		t.Fatal("the loss of the identity went unnoticed")
	}
	err := kp.restore(d)
	if id, _ := d.readIdentity(); err != nil || id.StoreID != r.storeID {
		t.Errorf("restored store id %d, want %d: %v", id.StoreID, r.storeID, err)
	}
}

func TestLoaderQuarantinesAStranger(t *testing.T) {
	r, d := oneDir(t)
	stranger := filepath.Join(d.path, "blocks", "stranger")
	if err := os.WriteFile(stranger, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	found, err := (&loader{resources: r}).loadDir(d, &restoration{dir: d})
	if err != nil || len(found) > 0 || exists(stranger) || r.counts.quarantined.Load() != 1 {
		t.Errorf("found %d files and quarantined %d: %v", len(found), r.counts.quarantined.Load(), err)
	}
}

func TestWatcherAnnouncesAHang(t *testing.T) {
	r, d := oneDir(t)
	next := make(chan struct{})
	dw := &diskWatcher{resources: r, next: next}
	dw.setStall(d, Hung, "no answer")
	select {
	case <-next:
	default:
		t.Error("nobody was told of the hang")
	}
	if dw.setStall(d, NoStall, ""); !d.isWell() {
		t.Error("the directory is not back in service")
	}
}

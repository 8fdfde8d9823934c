package metastore

import (
	"path/filepath"
	"slices"
	"syscall"
	"testing"

	"goosefs/metastore/metapb"
)

// newRecords returns the records of an empty database that belongs to no store.
func newRecords(t *testing.T) *records {
	c := &core{state: state{format: Format}}
	c.options.setDefaults()
	d := newDatabase(c, filepath.Join(t.TempDir(), databaseName))
	var err error
	if d.bolt, err = openDatabase(d.path); err == nil {
		err = layOut(d.bolt, "")
	}
	if err != nil {
		t.Fatal(err)
	}
	d.active = newOverlay()
	r := &records{db: &d}
	t.Cleanup(func() {
		r.close()
		d.bolt.Close()
	})
	return r
}

// TestRecordsOverTheDatabase: a scan merges the overlay with what was flushed, and the sum depends only on the records that are left.
func TestRecordsOverTheDatabase(t *testing.T) {
	r := newRecords(t)
	r.put(mountKey("/a"), []byte{1})
	r.put(mountKey("/c"), []byte{3})
	r.close()
	if err := r.db.Checkpoint(); err != nil || r.db.active.len() != 0 {
		t.Fatalf("%d changes are left after a flush: %v", r.db.active.len(), err)
	}
	r.put(mountKey("/a"), nil)
	r.put(mountKey("/b"), []byte{2})
	var values []byte
	var want sum
	for key, value := range r.scan(mountKey("/"), "") {
		values = append(values, value...)
		want.add(key, value)
	}
	if !slices.Equal(values, []byte{2, 3}) || r.db.state.sum != want {
		t.Errorf("the values are %v, and their sum is %v, not %v", values, r.db.state.sum, want)
	}
}

func TestTables(t *testing.T) {
	r := newRecords(t)
	id := idOf(3*ReservedIDs + 1)

	r.reserved().addGroups(3, 4, 0)
	if r.reserved().use(id); r.reserved().has(id) || !r.reserved().has(NextReserved(id)) {
		t.Error("using an id does not end exactly its own reservation")
	}
	r.contents().store(id, []byte("good"), true)
	r.contents().store(id+1, []byte("bad"), false)
	if r.contents().damaged(id) || !r.contents().damaged(id+1) {
		t.Error("damaged content is not told from intact content")
	}
	r.lists().setSource(id, &metapb.SourceRecord{Length: 4, Inline: true})
	if r.lists().source(id).GetLength() != 4 || r.db.state.patchBytes != 4 {
		t.Errorf("the source is %v, and counts as %d bytes", r.lists().source(id), r.db.state.patchBytes)
	}
	r.accessKeys().set(AccessKey{ID: "k", User: "u"})
	if k, known := r.accessKeys().find("k"); !known || k.User != "u" {
		t.Errorf("the access key came back as %+v", k)
	}
	r.multiparts().set(Multipart{Path: "/b/f", ID: id})
	if _, err := r.multiparts().find("op", "/b/g", id); ErrnoOf(err) != syscall.EIDRM {
		t.Errorf("an upload is found under another path: %v", err)
	}
	r.put(vanishedKey(1, "f"), encodeInode(&Inode{ID: id, Owner: "u"}))
	if !r.vanished().move(1, 2) || r.vanished().at(1, "f") != nil || r.vanished().at(2, "f").Owner != "u" {
		t.Error("the rights of a vanished name do not follow its directory")
	}
}

func TestJobList(t *testing.T) {
	r := newRecords(t)
	l := jobList{core: r.db.core, jobs: jobTable{}}
	l.setJob(r, Job{ID: 1}, 5)
	for id := range int64(jobsKept + 1) {
		l.setJob(r, Job{ID: id + 2, Status: JobCompleted}, 5)
	}
	l.forgetJobs(r)
	if all := l.Jobs(); len(all) != jobsKept+1 || all[0].ID != 1 || all[1].ID != 3 || r.get(jobKey(2)) != nil {
		t.Errorf("%d jobs are left, from %+v on", len(all), all[:2])
	}
}

func TestMountList(t *testing.T) {
	r := newRecords(t)
	l := mountList{core: r.db.core, mounts: mountTable{}}
	l.setMount(r, Mount{ID: 1, Path: "/a"})
	l.setMount(r, Mount{ID: 2, Path: "/a/b"})
	deep := l.MountAt("/a/b/c")
	l.removeMount(r, deep)
	if secrets, left := l.SecretsState(); deep.ID != 2 || l.MountAt("/a/b/c").ID != 1 || len(left) != 1 || secrets.MountChanges != 3 {
		t.Errorf("without %+v there are %+v, after %d changes", deep, left, secrets.MountChanges)
	}
}

func TestWriteBackLogAlone(t *testing.T) {
	r := newRecords(t)
	l := writeBackLog{core: r.db.core, log: readRecords(r.transaction())}
	l.log.index(&Record{Seq: 1, Mount: 1, Kind: Mkdir, Name: "d"}, true)
	l.log.index(&Record{Seq: 2, Mount: 1, Kind: Put, Name: "d/f", Length: 7}, true)
	changes, bytes := l.Backlog(1)
	if _, blocker := l.Record(2); blocker != 1 || changes != 2 || bytes != 7 || !slices.Equal(l.WatchLog().Take(), []uint64{1, 2}) {
		t.Errorf("the put waits for %d, in a backlog of %d changes and %d bytes", blocker, changes, bytes)
	}
}

func TestFeedAlone(t *testing.T) {
	f := feed{core: &core{state: state{commands: 3}}, most: 2}
	for command := range uint64(3) {
		f.add(Change{At: Position{command + 1, 1}})
	}
	if _, _, _, err := f.Changes(Position{}, 10); err != ErrChangesDropped {
		t.Errorf("the first change is still there: %v", err)
	}
	if changes, next, _, err := f.Changes(Position{1, 1}, 10); len(changes) != 2 || next != f.FeedEnd() || err != nil {
		t.Errorf("%d changes up to %v: %v", len(changes), next, err)
	}
}

package metastore

import (
	"slices"
	"syscall"
	"testing"
)

// storedPart gives an upload a part that only the UFS has.
func (s patchScene) storedPart(path string, upload int64, number int32) int64 {
	id := s.id()
	s.must(BeginPart{Path: path, Multipart: upload, File: id, Upload: "handle"})
	add := AddPart{Path: path, Upload: upload, Part: UploadedPart{Number: number, ID: id, Length: 7, BlockSize: 64}}
	s.refuses(add, syscall.EIO) // no worker has sent it yet
	s.refuses(BeginUpload{File: id, Upload: "other", Receipt: "r", Length: 7}, syscall.ESTALE)
	s.must(BeginUpload{File: id, Upload: "handle", Receipt: "r", Length: 7})
	s.must(add)
	return id
}

func TestStoredPartsAreJoinedBeforeTheName(t *testing.T) {
	s := newObjectScene(t)
	upload, other := s.must(StartMultipart{Path: "/d/old"}).Reserved, s.must(StartMultipart{Path: "/d/new"}).Reserved
	shared := BeginPart{Path: "/d/old", Multipart: upload, File: upload, Upload: "bucket's"}
	s.must(shared)
	s.refuses(shared, syscall.EEXIST)
	replaced := s.storedPart("/d/old", upload, 1)
	stored, cached := s.storedPart("/d/old", upload, 1), s.id()
	s.must(AddPart{Path: "/d/old", Upload: upload, Part: UploadedPart{Number: 2, ID: cached, Length: 3, BlockSize: 64}})
	s.refuses(BeginPart{Path: "/d/new", Multipart: other, File: cached}, syscall.EAGAIN)
	if s.PartRecord(upload, replaced) != nil || s.Cached(stored) || !s.Cached(cached) || s.Check() != nil {
		t.Errorf("the log is %s (%v)", s, s.Check())
	}

	put := PutObject{Path: "/d/old", Upload: upload, Parts: []int64{stored, cached}, Persist: true}
	s.refuses(put, syscall.EAGAIN)
	put.Wait = true
	held, _ := s.Record(s.must(put).Held)
	if parts, err := s.PartsJoinedBy(held); held.Over.Version != "d0" || held.Length != 10 || len(parts) != 2 || s.at("/d/old").Inode.Version != "d0" {
		t.Errorf("the put is %+v, of %v (%v)", held, parts, err)
	}
	s.refuses(AbortMultipart{Path: "/d/old", Upload: upload}, syscall.EBUSY)
	s.refuses(AddPart{Path: "/d/old", Upload: upload}, syscall.EBUSY)

	removed := s.must(Advance{Steps: []Step{{Seq: held.Seq, Kind: Claim, Token: "t"}, {Seq: held.Seq, Kind: Settle, Token: "t", Version: "d1"}}}).Removed
	if n := s.at("/d/old").Inode; n.Version != "d1" || n.Length != 10 || n.Persistence != Persisted || !slices.Contains(removed, cached) || slices.Contains(removed, n.ID) {
		t.Errorf("the file is %+v, and %v are removed", n, removed)
	}
	for _, r := range s.Records(1) {
		if r.Kind != Upload || r.File != 0 || r.Multipart != 0 {
			t.Errorf("%+v is not left to be canceled", r)
		}
	}
}

func TestStoredPartsGoWithTheirMount(t *testing.T) {
	s := newObjectScene(t)
	s.must(AddMount{Path: "/m", UFS: "mem://m"})
	upload := s.must(StartMultipart{Path: "/m/f"}).Reserved
	part := s.storedPart("/m/f", upload, 1)
	s.must(RemoveMount{Path: "/m"})
	s.must(AddMount{Path: "/m", UFS: "mem://other"})
	s.refuses(PutObject{Header: Header{Wait: true}, Path: "/m/f", Upload: upload, Parts: []int64{part}, Persist: true}, syscall.ENODATA)
}

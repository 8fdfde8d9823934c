package metastore

import (
	"slices"
	"strings"
	"syscall"

	"goosefs/internal/extent"
	"goosefs/metastore/metapb"
)

// MaxPartNumber is the highest number of a part.
const MaxPartNumber = 10_000

// Multipart is an upload in parts that is under way. No path leads to it, and a UFS hears of it only by [BeginPart]. [PutObject] completes it.
type Multipart struct {
	Path             string
	ID               int64 // like that of a file, and never used again
	Owner            string
	Started, Touched int64 // the latter is when its last part came
	Description      []byte
}

// UploadedPart is a part of a [Multipart] upload.
type UploadedPart struct {
	Number                int32 // from 1 to [MaxPartNumber]
	ID, Length, BlockSize int64 // the id is one of [ReserveIDs]; workers have the bytes, or the UFS
	Time                  int64
	Description           []byte
}

func (p UploadedPart) record() *metapb.PartRecord {
	return &metapb.PartRecord{Number: p.Number, Id: p.ID, Length: p.Length, BlockSize: p.BlockSize, Time: p.Time, Description: p.Description}
}

func uploadedPartOf(r *metapb.PartRecord) UploadedPart {
	return UploadedPart{r.GetNumber(), r.GetId(), r.GetLength(), r.GetBlockSize(), r.GetTime(), r.GetDescription()}
}

func decodePart(raw []byte) UploadedPart {
	var r metapb.PartRecord
	unmarshal(raw, &r)
	return uploadedPartOf(&r)
}

func (p UploadedPart) extentAt(offset int64) extent.Extent {
	return extent.Extent{Offset: offset, Length: p.Length, Source: p.ID}
}

func decodeMultipart(key string, raw []byte) Multipart {
	var r metapb.MultipartRecord
	unmarshal(raw, &r)
	path, id := splitMultipartKey(key)
	return Multipart{path, id, r.Owner, r.Started, r.Touched, r.Description}
}

func (t *tree) setMultipart(u Multipart) {
	t.put(multipartKey(u.Path, u.ID), marshal(&metapb.MultipartRecord{Owner: u.Owner, Started: u.Started, Touched: u.Touched, Description: u.Description}))
}

// multipart finds an upload. EIDRM says that there is none.
func (t *tree) multipart(op, path string, id int64) (Multipart, error) {
	key := multipartKey(path, id)
	raw := t.get(key)
	if raw == nil {
		return Multipart{}, errorf(op, path, syscall.EIDRM, "%s has no such upload: it may have been completed or aborted", path)
	}
	return decodeMultipart(key, raw), nil
}

func (t *tree) uploadedParts(upload int64) (parts []UploadedPart) {
	prefix := numberKey(uploaded, uint64(upload), "")
	for _, raw := range t.scan(prefix, prefix) {
		parts = append(parts, decodePart(raw))
	}
	return parts
}

// chosenParts finds parts of an upload by their ids, and leaves out the empty ones.
func (t *tree) chosenParts(op, path string, upload int64, ids []int64) (chosen []UploadedPart, err error) {
	if _, err := t.multipart(op, path, upload); err != nil {
		return nil, err
	}
	for _, p := range t.uploadedParts(upload) {
		if len(ids) == 0 || p.ID != ids[0] {
			continue
		}
		if p.Length > 0 && t.source(p.ID) == nil && !t.storesPart(path, upload, p) {
			return nil, errorf(op, path, syscall.ENODATA, "Part %d of %s is in an under file system that is no longer mounted there", p.Number, path)
		}
		if ids = ids[1:]; p.Length > 0 {
			chosen = append(chosen, p)
		}
	}
	if len(ids) > 0 {
		return nil, errorf(op, path, syscall.ENODATA, "A part of the upload of %s has been replaced, or the parts are out of order", path)
	}
	return chosen, nil
}

// endMultipart removes an upload. It frees its parts, but for those with some ids, which are sorted.
func (t *tree) endMultipart(path string, upload int64, kept []int64) {
	for _, p := range t.uploadedParts(upload) {
		t.put(partKey(upload, p.Number), nil)
		if _, found := slices.BinarySearch(kept, p.ID); !found {
			t.freePart(upload, p)
		}
	}
	t.givePartsUp(upload)
	t.put(multipartKey(path, upload), nil)
}

func (t *tree) freePart(upload int64, p UploadedPart) {
	t.givePartUp(t.log().partRecord(upload, p.ID))
	if t.source(p.ID) != nil {
		t.setSource(p.ID, nil)
		t.reaped = append(t.reaped, p.ID)
	}
}

// Multipart finds an upload of a clean path. EIDRM says that there is none.
func (s *Store) Multipart(path string, id int64) (u Multipart, err error) {
	err = s.read(func(t *tree) (err error) {
		u, err = t.multipart("upload", path, id)
		return err
	})
	return u, err
}

// UploadedParts lists up to limit parts of an upload whose numbers are above one.
func (s *Store) UploadedParts(upload int64, after int32, limit int) (parts []UploadedPart) {
	_ = s.read(func(t *tree) error { // a closed store has none
		for _, raw := range t.scan(numberKey(uploaded, uint64(upload), ""), partKey(upload, max(0, after))) {
			if len(parts) >= limit {
				break
			}
			parts = append(parts, decodePart(raw))
		}
		return nil
	})
	return parts
}

// Multiparts lists up to limit uploads whose paths begin with a prefix, by path and then by age. It begins behind the upload with a path and
// an id, which need not exist.
func (s *Store) Multiparts(prefix, afterPath string, afterID int64, limit int) (list []Multipart) {
	if strings.Contains(prefix, "\x00") {
		return nil
	}
	_ = s.read(func(t *tree) error { // a closed store has none
		for key, raw := range t.scan(string(rune(multiparts))+prefix, multipartKey(afterPath, afterID)) {
			if len(list) >= limit {
				break
			}
			list = append(list, decodeMultipart(key, raw))
		}
		return nil
	})
	return list
}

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

// multipartTable holds the multipart uploads and their parts.
type multipartTable struct{ *records }

func (t *records) multiparts() multipartTable { return multipartTable{t} }

func (t multipartTable) set(u Multipart) {
	t.put(multipartKey(u.Path, u.ID), marshal(&metapb.MultipartRecord{Owner: u.Owner, Started: u.Started, Touched: u.Touched, Description: u.Description}))
}

// find finds an upload. EIDRM says that there is none.
func (t multipartTable) find(op, path string, id int64) (Multipart, error) {
	key := multipartKey(path, id)
	raw := t.get(key)
	if raw == nil {
		return Multipart{}, errorf(op, path, syscall.EIDRM, "%s has no such upload: it may have been completed or aborted", path)
	}
	return decodeMultipart(key, raw), nil
}

func (t multipartTable) parts(upload int64) (parts []UploadedPart) {
	prefix := numberKey(uploaded, uint64(upload), "")
	for _, raw := range t.scan(prefix, prefix) {
		parts = append(parts, decodePart(raw))
	}
	return parts
}

// chosenParts finds parts of an upload by their ids, and leaves out the empty ones.
func (t *tree) chosenParts(op, path string, upload int64, ids []int64) (chosen []UploadedPart, err error) {
	if _, err := t.multiparts().find(op, path, upload); err != nil {
		return nil, err
	}
	for _, p := range t.multiparts().parts(upload) {
		if len(ids) == 0 || p.ID != ids[0] {
			continue
		}
		if p.Length > 0 && t.lists().source(p.ID) == nil && !t.storesPart(path, upload, p) {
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
	for _, p := range t.multiparts().parts(upload) {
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
	if t.lists().source(p.ID) != nil {
		t.lists().setSource(p.ID, nil)
		t.reaped = append(t.reaped, p.ID)
	}
}

// Multipart finds an upload of a clean path. EIDRM says that there is none.
func (s *Store) Multipart(path string, id int64) (u Multipart, err error) {
	err = s.read(func(t *tree) (err error) {
		u, err = t.multiparts().find("upload", path, id)
		return err
	})
	return u, err
}

// UploadedParts lists up to limit parts of an upload whose numbers are above one.
func (s *Store) UploadedParts(upload int64, after int32, limit int) (parts []UploadedPart) {
	s.peek(func(t *tree) {
		for _, raw := range t.scan(numberKey(uploaded, uint64(upload), ""), partKey(upload, max(0, after))) {
			if len(parts) >= limit {
				break
			}
			parts = append(parts, decodePart(raw))
		}
	})
	return parts
}

// Multiparts lists up to limit uploads whose paths begin with a prefix, by path and then by age. It begins behind the upload with a path and
// an id, which need not exist.
func (s *Store) Multiparts(prefix, afterPath string, afterID int64, limit int) (list []Multipart) {
	if strings.Contains(prefix, "\x00") {
		return nil
	}
	s.peek(func(t *tree) {
		for key, raw := range t.scan(string(rune(multiparts))+prefix, multipartKey(afterPath, afterID)) {
			if len(list) >= limit {
				break
			}
			list = append(list, decodeMultipart(key, raw))
		}
	})
	return list
}

// StartMultipart begins a [Multipart] upload to a path that a [PutObject] could have now. Its Result has the upload's id as Reserved.
type StartMultipart struct {
	Header
	Path        string
	Description []byte
}

// Encode is the command as the log holds it.
func (c StartMultipart) Encode() []byte { return encode(c) }

func (c StartMultipart) name() string { return "startmultipart" }

func (c StartMultipart) apply(t *tree) (*Result, error) {
	f, err := PutObject{Path: c.Path}.place(t)
	if err != nil {
		return nil, err
	}
	u := Multipart{Path: f.path, ID: t.newID(), Owner: c.User, Started: c.Time, Touched: c.Time, Description: c.Description}
	t.multiparts().set(u)
	return &Result{Path: f.path, Reserved: u.ID}, nil
}

// maxPart keeps the length of a file from overflowing.
const maxPart = 1 << 40

// AddPart gives a [Multipart] upload a part, in the place of the one with that number. Its Result has the id of that one as removed.
type AddPart struct {
	Header
	Path   string // clean
	Upload int64
	Part   UploadedPart // its Time does not count
}

// Encode is the command as the log holds it.
func (c AddPart) Encode() []byte { return encode(c) }

func (c AddPart) name() string { return "addpart" }

func (c AddPart) apply(t *tree) (*Result, error) {
	p := c.Part
	u, err := t.multiparts().find(c.name(), c.Path, c.Upload)
	switch {
	case err != nil:
		return nil, err
	case p.Number < 1 || p.Number > MaxPartNumber || p.Length < 0 || p.Length > maxPart || p.BlockSize <= 0:
		return nil, errorf(c.name(), c.Path, syscall.EINVAL, "Invalid part %d of %d bytes for %s", p.Number, p.Length, c.Path)
	case !t.reserved().has(p.ID):
		return nil, errNotReserved(c.name(), c.Path, p.ID)
	case t.log().partRecord(u.ID, p.ID) != nil && !t.storesPart(c.Path, u.ID, p):
		return nil, errorf(c.name(), c.Path, syscall.EIO, "The under file system has not got the %d bytes of part %d of %s", p.Length, p.Number, c.Path)
	}
	key := partKey(u.ID, p.Number)
	if old := t.get(key); old != nil {
		t.freePart(u.ID, decodePart(old))
	}
	if t.reserved().use(p.ID); p.Length > 0 && !t.storesPart(c.Path, u.ID, p) {
		t.lists().setSource(p.ID, &metapb.SourceRecord{Number: u.ID, Length: p.Length, BlockSize: p.BlockSize})
	}
	p.Time, u.Touched = c.Time, c.Time
	t.put(key, marshal(p.record()))
	t.multiparts().set(u)
	return &Result{Path: c.Path}, nil
}

// AbortMultipart removes a [Multipart] upload. Its Result has the ids of the parts as removed.
type AbortMultipart struct {
	Header
	Path      string // clean
	Upload    int64
	IfTouched int64 // if not 0: ESTALE unless the upload was last touched then
}

// Encode is the command as the log holds it.
func (c AbortMultipart) Encode() []byte { return encode(c) }

func (c AbortMultipart) name() string { return "abortmultipart" }

func (c AbortMultipart) apply(t *tree) (*Result, error) {
	u, err := t.multiparts().find(c.name(), c.Path, c.Upload)
	if err != nil {
		return nil, err
	}
	if c.IfTouched != 0 && c.IfTouched != u.Touched {
		return nil, errorf(c.name(), c.Path, syscall.ESTALE, "The upload of %s has got another part", c.Path)
	}
	t.endMultipart(u.Path, u.ID, nil)
	return &Result{Path: c.Path}, nil
}

// BeginPart notes where the UFS takes a part of a [Multipart] upload, which then needs no room in the cache. It makes an [Upload] record,
// to which a [BeginUpload] adds the receipt. The record ends with the part or the upload, and the leader then cancels what it names.
//
// Nobody can read such a part. So the [PutObject] that chooses it is held, and its file gets its name only when the UFS has all of it.
type BeginPart struct {
	Header
	Path      string // clean
	Multipart int64
	// File is a reserved id, or that of a cached part. If it is Multipart, Upload is the UFS's own upload that all parts go to;
	// EEXIST if there is one.
	File          int64
	Token, Upload string
}

// Encode is the command as the log holds it.
func (c BeginPart) Encode() []byte { return encode(c) }

func (c BeginPart) name() string { return "beginpart" }

func (c BeginPart) apply(t *tree) (*Result, error) {
	u, err := t.multiparts().find(c.name(), c.Path, c.Multipart)
	r, old := t.recordAt(Upload, c.Path), t.log().recordOf(c.File, Upload)
	switch {
	case err != nil:
		return nil, err
	case r.Mount == 0 || !t.logging():
		return nil, errorf(c.name(), c.Path, syscall.ENOTSUP, "No under file system takes the parts of %s", c.Path)
	case c.File != u.ID && !t.reserved().has(c.File) && t.lists().source(c.File).GetNumber() != u.ID:
		return nil, errNotReserved(c.name(), c.Path, c.File)
	case old != nil && (old.Multipart != u.ID || c.File == u.ID):
		return nil, errorf(c.name(), c.Path, syscall.EEXIST, "File %d has an upload already", c.File)
	}
	if err := t.writable(c.name(), c.Path); err != nil {
		return nil, err
	}
	t.givePartUp(old)
	r.File, r.Multipart, r.Token, r.Upload = c.File, u.ID, c.Token, c.Upload
	t.appendRecord(r)
	u.Touched = c.Time
	t.multiparts().set(u)
	return &Result{Path: c.Path}, nil
}

// partRecord is the record of a [BeginPart], or nil.
func (l *logIndex) partRecord(multipart, file int64) *Record {
	if r := l.recordOf(file, Upload); r != nil && r.Multipart == multipart {
		return r
	}
	return nil
}

// PartRecord is the record of a [BeginPart], or nil. It has a Receipt if the UFS has the part.
func (l *writeBackLog) PartRecord(multipart, file int64) *Record {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return l.log.partRecord(multipart, file)
}

// storesPart reports whether the UFS of a path has a part.
func (t *tree) storesPart(path string, multipart int64, p UploadedPart) bool {
	r := t.log().partRecord(multipart, p.ID)
	return r != nil && r.Receipt != "" && r.Length == p.Length && r.Mount == t.s.mounts.nearest(path).ID
}

// givePartUp leaves the record of a [BeginPart], which may be nil, to the leader to cancel.
func (t *tree) givePartUp(r *Record) {
	if r != nil {
		orphan := *r
		orphan.File, orphan.Multipart, orphan.Receipt = 0, 0, ""
		t.setRecord(&orphan)
	}
}

// givePartsUp does that with all records of an upload.
func (t *tree) givePartsUp(multipart int64) {
	for _, seq := range slices.Clone(t.log().byFile[multipart]) {
		if r := t.log().records[seq]; r.Kind == Upload && r.Multipart == multipart {
			t.givePartUp(r)
		}
	}
}

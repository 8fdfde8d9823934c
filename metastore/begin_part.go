package metastore

import (
	"slices"
	"syscall"

	"goosefs/metastore/metapb"
)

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

func (c BeginPart) fill(m *metapb.Command) {
	m.Body = &metapb.Command_BeginPart{BeginPart: &metapb.BeginPart{Path: c.Path, Multipart: c.Multipart, File: c.File, Token: c.Token, Upload: c.Upload}}
}

func (c BeginPart) apply(t *tree) (*Result, error) {
	u, err := t.multipart(c.name(), c.Path, c.Multipart)
	r, old := t.recordAt(Upload, c.Path), t.log().recordOf(c.File, Upload)
	switch {
	case err != nil:
		return nil, err
	case r.Mount == 0 || !t.logging():
		return nil, errorf(c.name(), c.Path, syscall.ENOTSUP, "No under file system takes the parts of %s", c.Path)
	case c.File != u.ID && !t.isReserved(c.File) && t.source(c.File).GetNumber() != u.ID:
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
	t.setMultipart(u)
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
func (s *Store) PartRecord(multipart, file int64) *Record {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.mu.log.partRecord(multipart, file)
}

// storesPart reports whether the UFS of a path has a part.
func (t *tree) storesPart(path string, multipart int64, p UploadedPart) bool {
	r := t.log().partRecord(multipart, p.ID)
	return r != nil && r.Receipt != "" && r.Length == p.Length && r.Mount == t.s.mu.mounts.nearest(path).ID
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

// uncached reports whether one of some parts is not in the cache.
func (t *tree) uncached(parts []UploadedPart) bool {
	return slices.ContainsFunc(parts, func(p UploadedPart) bool { return t.source(p.ID) == nil })
}

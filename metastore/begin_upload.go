package metastore

import (
	"syscall"

	"goosefs/metastore/metapb"
)

// BeginUpload notes the upload of a file that is being written through: its token, then its handle, and later that it is filled. So any
// leader can complete or cancel it. It also notes the receipt of a [BeginPart].
type BeginUpload struct {
	Header
	File                int64
	Name, Token, Upload string
	Receipt             string // empty: it begins, in place of any with another token
	Length              int64  // that was filled

	// Early is the number of a file whose next version is uploaded while it is written: see [EarlyParts]. File is 0 then.
	Early   int64
	Mode    uint32 // that such an upload was begun with
	Follows bool   // see [Binding]

	// Mount is that of an upload that belongs to no file, and is only to be aborted. The Result has the number of its record as Reserved.
	Mount int64
}

// Encode is the command as the log holds it.
func (c BeginUpload) Encode() []byte { return encode(c) }

func (c BeginUpload) name() string { return "upload" }

func (c BeginUpload) fill(m *metapb.Command) {
	m.Body = &metapb.Command_BeginUpload{BeginUpload: &metapb.BeginUpload{
		File: c.File, Name: c.Name, Token: c.Token, Upload: c.Upload, Receipt: c.Receipt, Length: c.Length, Early: c.Early, Mode: c.Mode,
		Follows: c.Follows, Mount: c.Mount,
	}}
}

func beginUploadOf(h Header, m *metapb.BeginUpload) BeginUpload {
	return BeginUpload{
		Header: h, File: m.File, Name: m.Name, Token: m.Token, Upload: m.Upload, Receipt: m.Receipt, Length: m.Length, Early: m.Early, Mode: m.Mode,
		Follows: m.Follows, Mount: m.Mount,
	}
}

func (c BeginUpload) apply(t *tree) (*Result, error) {
	if c.Early != 0 {
		return c.beginEarly(t)
	}
	if c.Mount != 0 {
		return c.logStray(t)
	}
	n, p, named := t.inode(c.File), "", false
	if n != nil {
		p, named = t.pathOf(n)
	}
	old := t.log().recordOf(c.File, Upload)
	if old != nil && old.Multipart != 0 && old.Upload == c.Upload && c.Receipt != "" {
		filled := *old
		filled.Receipt, filled.Length = c.Receipt, c.Length
		t.setRecord(&filled)
		return &Result{}, nil
	}
	if !named || n.Completed || t.s.mu.mounts.nearest(p).ID == 0 || c.Receipt != "" && (old == nil || old.Upload != c.Upload) {
		return nil, errorf(c.name(), p, syscall.ESTALE, "File %d was removed, or replaced, while it was written", c.File)
	}
	if c.Receipt != "" || old != nil && old.Token == c.Token {
		filled := *old
		filled.Upload, filled.Receipt, filled.Length = c.Upload, c.Receipt, c.Length
		t.setRecord(&filled)
		return &Result{Inode: *n, Path: p}, nil
	}
	if old != nil {
		orphan := *old
		orphan.File = 0 // the leader cancels it
		t.setRecord(&orphan)
	}
	r := t.recordAt(Upload, p)
	r.File, r.Name, r.Token, r.Upload = c.File, c.Name, c.Token, c.Upload
	t.appendRecord(r)
	return &Result{Inode: *n, Path: p}, nil
}

func (c BeginUpload) logStray(t *tree) (*Result, error) {
	if !t.logging() || t.s.mu.mounts.byID(c.Mount).ID == 0 {
		return nil, errorf(c.name(), c.Name, syscall.ESTALE, "Mount %d is gone", c.Mount)
	}
	r := &Record{Mount: c.Mount, Kind: Upload, Name: c.Name, Token: c.Token, Upload: c.Upload, Time: t.header.Time}
	t.appendRecord(r)
	return &Result{Reserved: int64(r.Seq)}, nil
}

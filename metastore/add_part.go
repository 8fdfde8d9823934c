package metastore

import (
	"syscall"

	"goosefs/metastore/metapb"
)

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

func (c AddPart) fill(m *metapb.Command) {
	m.Body = &metapb.Command_AddPart{AddPart: &metapb.AddPart{Path: c.Path, Upload: c.Upload, Part: c.Part.record()}}
}

func (c AddPart) apply(t *tree) (*Result, error) {
	p := c.Part
	u, err := t.multipart(c.name(), c.Path, c.Upload)
	switch {
	case err != nil:
		return nil, err
	case p.Number < 1 || p.Number > MaxPartNumber || p.Length < 0 || p.Length > maxPart || p.BlockSize <= 0:
		return nil, errorf(c.name(), c.Path, syscall.EINVAL, "Invalid part %d of %d bytes for %s", p.Number, p.Length, c.Path)
	case !t.isReserved(p.ID):
		return nil, errNotReserved(c.name(), c.Path, p.ID)
	case t.log().partRecord(u.ID, p.ID) != nil && !t.storesPart(c.Path, u.ID, p):
		return nil, errorf(c.name(), c.Path, syscall.EIO, "The under file system has not got the %d bytes of part %d of %s", p.Length, p.Number, c.Path)
	}
	key := partKey(u.ID, p.Number)
	if old := t.get(key); old != nil {
		t.freePart(u.ID, decodePart(old))
	}
	if t.useReserved(p.ID); p.Length > 0 && !t.storesPart(c.Path, u.ID, p) {
		t.setSource(p.ID, &metapb.SourceRecord{Number: u.ID, Length: p.Length, BlockSize: p.BlockSize})
	}
	p.Time, u.Touched = c.Time, c.Time
	t.put(key, marshal(p.record()))
	t.setMultipart(u)
	return &Result{Path: c.Path}, nil
}

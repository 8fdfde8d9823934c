package metastore

import (
	"syscall"

	"goosefs/metastore/metapb"
)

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

func (c AbortMultipart) fill(m *metapb.Command) {
	m.Body = &metapb.Command_AbortMultipart{AbortMultipart: &metapb.AbortMultipart{Path: c.Path, Upload: c.Upload, IfTouched: c.IfTouched}}
}

func (c AbortMultipart) apply(t *tree) (*Result, error) {
	u, err := t.multipart(c.name(), c.Path, c.Upload)
	if err != nil {
		return nil, err
	}
	if c.IfTouched != 0 && c.IfTouched != u.Touched {
		return nil, errorf(c.name(), c.Path, syscall.ESTALE, "The upload of %s has got another part", c.Path)
	}
	t.endMultipart(u.Path, u.ID, nil)
	return &Result{Path: c.Path}, nil
}

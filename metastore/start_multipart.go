package metastore

import "goosefs/metastore/metapb"

// StartMultipart begins a [Multipart] upload to a path that a [PutObject] could have now. Its Result has the upload's id as Reserved.
type StartMultipart struct {
	Header
	Path        string
	Description []byte
}

// Encode is the command as the log holds it.
func (c StartMultipart) Encode() []byte { return encode(c) }

func (c StartMultipart) name() string { return "startmultipart" }

func (c StartMultipart) fill(m *metapb.Command) {
	m.Body = &metapb.Command_StartMultipart{StartMultipart: &metapb.StartMultipart{Path: c.Path, Description: c.Description}}
}

func (c StartMultipart) apply(t *tree) (*Result, error) {
	f, err := PutObject{Path: c.Path}.place(t)
	if err != nil {
		return nil, err
	}
	u := Multipart{Path: f.path, ID: t.newID(), Owner: c.User, Started: c.Time, Touched: c.Time, Description: c.Description}
	t.setMultipart(u)
	return &Result{Path: f.path, Reserved: u.ID}, nil
}

package writeback

import (
	"slices"

	"goosefs/metastore"
	"goosefs/ufs"
)

// A folder keeps no token with a file. A repeated try knows the result of an earlier one by the receipt of its upload, or else by
// comparing the bytes. A version that is patched over a stored file cannot be compared: its own arrival has replaced the rest of its bytes.

// buildsOnStored reports whether a put takes bytes from a file in the store, cached or not.
func (l *Log) buildsOnStored(r *metastore.Record) bool {
	return slices.ContainsFunc(l.Store.Parts(r.File), func(part metastore.Part) bool { return part.Stored })
}

// mustCompare reports whether only its bytes tell if the file under the name of a task is the work of an earlier try.
func (t *try) mustCompare(k *task) bool {
	return k.unsure && k.Length <= mostRelayed && !t.buildsOnStored(k.Record)
}

// relay gives the store the bytes that a worker has answered with.
func (t *try) relay(s store, k *task, d ufs.Draft, content []byte) (info ufs.Info, err error) {
	if s.Copies() || t.older != nil || !t.buildsOnStored(k.Record) {
		return t.putFile(s, k, d, content)
	}
	if k.upload, err = s.Begin(t.ctx, d); err != nil {
		return ufs.Info{}, err
	}
	receipt, err := t.fill(s, k, content)
	if err != nil {
		t.cancelUpload(k) // or the next try does, by the token
		return ufs.Info{}, err
	}
	return t.completeFilled(s, k, d, receipt)
}

// fill writes all bytes of the upload of a task, and returns its receipt.
func (t *try) fill(s store, k *task, content []byte) (receipt string, err error) {
	to, err := s.Fill(t.ctx, k.Name, k.upload)
	if err != nil {
		return "", err
	}
	if _, err := to.Write(content); err != nil {
		to.Abort()
		return "", err
	}
	return to.Finish(t.ctx)
}

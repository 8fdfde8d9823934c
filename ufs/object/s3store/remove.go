package s3store

import (
	"bytes"
	"cmp"
	"context"
	"crypto/md5"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"encoding/xml"
	"io"
	"net/http"
	"slices"
	"syscall"

	"goosefs/ufs"
	"goosefs/ufs/object/store"

	"github.com/minio/minio-go/v7"
)

// Remove implements [store.Store].
func (s *Store) Remove(ctx context.Context, key string) error {
	ctx, c := newCall(ctx)
	return s.classify(c, s.core.RemoveObject(ctx, s.cfg.Bucket, key, minio.RemoveObjectOptions{}))
}

// RemoveMatching implements [store.Store].
func (s *Store) RemoveMatching(ctx context.Context, o store.Ref) error {
	ctx, c := newCall(ctx)
	c.extra = http.Header{"If-Match": {`"` + o.ETag + `"`}}
	return s.classify(c, s.core.RemoveObject(ctx, s.cfg.Bucket, o.Key, minio.RemoveObjectOptions{}))
}

// RemoveMany implements [store.Store].
func (s *Store) RemoveMany(ctx context.Context, objects []store.Ref) []error {
	ctx, c := newCall(ctx)
	c.batch = &batch{etags: map[string]string{}, refused: map[string]error{}}
	bare := make([]minio.ObjectInfo, len(objects)) // with the id of a version, that would go for good
	for i, o := range objects {
		if bare[i].Key = o.Key; o.ETag != "" {
			c.batch.etags[o.Key] = `"` + o.ETag + `"`
		}
	}
	results, whole := s.core.RemoveObjectsWithIter(ctx, s.cfg.Bucket, slices.Values(bare), minio.RemoveObjectsOptions{})
	if whole == nil {
		for result := range results {
			if result.Err != nil && result.ObjectName == "" {
				whole = result.Err
			} else if result.Err != nil && c.batch.refused[result.ObjectName] == nil {
				c.batch.refused[result.ObjectName] = result.Err
			}
		}
	}
	if whole == nil && !c.batch.answered { // the library stops silently when the context has ended
		whole = ctx.Err()
	}
	errs := make([]error, len(objects))
	for i, o := range objects {
		if err := cmp.Or(c.batch.refused[o.Key], whole); minio.ToErrorResponse(err).Code != "NoSuchKey" {
			errs[i] = s.classify(c, err)
		}
	}
	return errs
}

// batch is one request that removes many keys. The library sends no ETags with them, and passes over some refusals of single keys, so
// the transport writes the request and reads the answer, too.
type batch struct {
	etags    map[string]string // by key: the only one that may be removed
	refused  map[string]error  // by key
	answered bool
}

// write adds the ETags to the library's request.
func (b *batch) write(r *http.Request) error {
	var list struct {
		XMLName xml.Name `xml:"Delete"`
		Quiet   bool
		Object  []struct {
			Key  string
			ETag string `xml:",omitempty"`
		}
	}
	defer r.Body.Close()
	if err := xml.NewDecoder(r.Body).Decode(&list); err != nil {
		return err
	}
	for i, o := range list.Object {
		list.Object[i].ETag = b.etags[o.Key]
	}
	body, err := xml.Marshal(list)
	if err != nil {
		return err
	}
	r.Body, r.ContentLength, r.GetBody = io.NopCloser(bytes.NewReader(body)), int64(len(body)), nil
	digest := md5.Sum(body)
	r.Header.Set("Content-Md5", base64.StdEncoding.EncodeToString(digest[:]))
	if sum := sha256.Sum256(body); len(r.Header.Get("X-Amz-Content-Sha256")) == 2*len(sum) {
		r.Header.Set("X-Amz-Content-Sha256", hex.EncodeToString(sum[:]))
	}
	return nil
}

// read notes the keys that the store has refused, and leaves the answer for the library.
func (b *batch) read(answer *http.Response) error {
	defer answer.Body.Close()
	body, err := io.ReadAll(io.LimitReader(answer.Body, 16<<20))
	if err != nil {
		return err
	}
	var result struct {
		XMLName xml.Name
		Error   []struct{ Key, Code, Message string }
	}
	if err := xml.Unmarshal(body, &result); err != nil {
		return err
	}
	if result.XMLName.Local == "Error" {
		return &ufs.Reason{Errno: syscall.EIO, Text: "the store began to remove and failed", Temporary: true}
	}
	b.answered = true
	for _, e := range result.Error {
		b.refused[e.Key] = minio.ErrorResponse{Code: e.Code, Message: e.Message, StatusCode: http.StatusBadRequest}
	}
	answer.Body = io.NopCloser(bytes.NewReader(body))
	return nil
}

// RemoveVersion implements [store.VersionRemover].
func (s *Store) RemoveVersion(ctx context.Context, key, versionID string) error {
	ctx, c := newCall(ctx)
	return s.classify(c, s.core.RemoveObject(ctx, s.cfg.Bucket, key, minio.RemoveObjectOptions{VersionID: versionID}))
}

package object

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/xml"
	"io"
	"net/http"
	"slices"
	"strings"
	"syscall"

	"goosefs/ufs"

	"github.com/minio/minio-go/v7"
)

// batch is one request that removes many keys. The library sends no ETags with them, and passes over some refusals of single keys, so
// the transport writes the request and reads the answer, too.
type batch struct {
	etags   map[string]string // by key: the only one that may be removed
	refused map[string]error  // by key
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
	r.Header.Set("Content-Md5", contentMD5(body))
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
	for _, e := range result.Error {
		b.refused[e.Key] = minio.ErrorResponse{Code: e.Code, Message: e.Message, StatusCode: http.StatusBadRequest}
	}
	answer.Body = io.NopCloser(bytes.NewReader(body))
	return nil
}

// removeBatch removes up to mostKeys keys in one request, each only if it has its ETag, where it has one and the store can. It returns
// an error for each. A key that is gone is fine.
func (u *UFS) removeBatch(ctx context.Context, op string, keys []minio.ObjectInfo) []error {
	u.leaveTombstones(ctx, keys...)
	if u.opt.SingleRemovals {
		return u.removeEach(ctx, op, keys)
	}
	errs := u.removeChecked(ctx, op, keys, u.opt.Conditional && !u.plainRemovals.Load())
	for i, o := range keys {
		u.noteRemoval(o.Key, errs[i])
	}
	return errs
}

func (u *UFS) removeChecked(ctx context.Context, op string, keys []minio.ObjectInfo, conditional bool) []error {
	errs := make([]error, len(keys))
	if len(keys) == 0 {
		return errs
	}
	conditional = conditional && slices.ContainsFunc(keys, func(o minio.ObjectInfo) bool { return o.ETag != "" })
	var unknown []int // keys whose condition the store may not know
	name := func(o minio.ObjectInfo) string { return strings.TrimPrefix(o.Key, u.prefix) }
	sent := false
	err := u.do(ctx, op, name(keys[0]), func(ctx context.Context, c *call) (again error) {
		sent, unknown = true, nil
		c.batch = &batch{etags: map[string]string{}, refused: map[string]error{}}
		bare := make([]minio.ObjectInfo, len(keys)) // with the id of a version, that would go for good
		for i, o := range keys {
			if bare[i].Key = o.Key; conditional && o.ETag != "" {
				c.batch.etags[o.Key] = `"` + o.ETag + `"`
			}
		}
		results, whole := u.store.RemoveObjectsWithIter(ctx, u.opt.Bucket, slices.Values(bare), minio.RemoveObjectsOptions{})
		if whole == nil {
			for result := range results {
				if result.Err != nil && result.ObjectName == "" {
					whole = result.Err
				} else if result.Err != nil && c.batch.refused[result.ObjectName] == nil {
					c.batch.refused[result.ObjectName] = result.Err
				}
			}
		}
		for i, o := range keys {
			refusal := cmp.Or(c.batch.refused[o.Key], whole)
			switch minio.ToErrorResponse(refusal).Code {
			case "NoSuchKey":
				refusal = nil
			case "NotImplemented", "MalformedXML", "InvalidArgument", "InvalidRequest":
				unknown = append(unknown, i)
			}
			if errs[i] = u.explain(ctx, op, name(o), c, refusal); ufs.Retryable(errs[i]) {
				again = errs[i]
			}
		}
		return again
	})
	if !sent {
		return slices.Repeat([]error{err}, len(keys))
	}
	if conditional && len(unknown) > 0 {
		var rest []minio.ObjectInfo
		for _, i := range unknown {
			rest = append(rest, keys[i])
		}
		for j, err := range u.removeChecked(ctx, op, rest, false) {
			if errs[unknown[j]] = err; err == nil {
				u.plainRemovals.Store(true)
			}
		}
	}
	return errs
}

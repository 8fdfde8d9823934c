package s3store

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"syscall"

	"goosefs/ufs"
	"goosefs/ufs/object/store"

	"github.com/minio/minio-go/v7"
)

// Head implements [store.Store]. The refusal of a HEAD has no body, and so no code: expired keys look like a bad request, or like a
// lack of rights, and so does a throttled KMS. Where it may be that, the GET of one byte of the current object tells the reason.
func (s *Store) Head(ctx context.Context, key, versionID string) (store.Object, error) {
	ctx, c := newCall(ctx)
	options := minio.StatObjectOptions{VersionID: versionID, ServerSideEncryption: s.ownKey()}
	o, err := s.core.StatObject(ctx, s.cfg.Bucket, key, options)
	if err == nil {
		return verbatim(describedObject(o), c.header), nil
	}
	status := minio.ToErrorResponse(err).StatusCode
	ambiguous := status == http.StatusBadRequest || status == http.StatusForbidden && c.temporaryKeys
	if versionID != "" || c.status != status || !ambiguous {
		return store.Object{}, s.classify(c, err)
	}
	options.Set("Range", "bytes=0-0")
	body, _, _, err := s.core.GetObject(ctx, s.cfg.Bucket, key, options)
	if err == nil {
		body.Close()
	}
	if err == nil || c.status == http.StatusRequestedRangeNotSatisfiable { // which is said of an empty object
		err = &ufs.Reason{Errno: syscall.EIO, Text: "the store has refused a HEAD, and not the GET after it", Temporary: true}
	}
	return store.Object{}, s.classify(c, err)
}

// Get implements [store.Store].
func (s *Store) Get(ctx context.Context, from store.Ref, r store.Range) (store.Body, error) {
	ctx, c := newCall(ctx)
	options := minio.GetObjectOptions{VersionID: from.VersionID, ServerSideEncryption: s.ownKey()}
	if from.ETag != "" {
		options.Set("If-Match", `"`+from.ETag+`"`)
	}
	if r != (store.Range{}) {
		options.Set("Range", fmt.Sprintf("bytes=%d-%d", r.Offset, r.Offset+r.Length-1))
	}
	body, o, header, err := s.core.GetObject(ctx, s.cfg.Bucket, from.Key, options)
	if err != nil {
		return store.Body{}, s.classify(c, err)
	}
	if err := checkAsStored(c.status, header); err != nil {
		body.Close()
		return store.Body{}, s.classify(c, err)
	}
	return store.Body{ReadCloser: body, Object: describedObject(o), Status: c.status, Header: header}, nil
}

// describedObject converts the response to a HEAD or GET.
func describedObject(info minio.ObjectInfo) store.Object {
	o, h := listedObject(info), info.Headers
	o.StorageClass = cmp.Or(o.StorageClass, h.Get("X-Amz-Storage-Class"), h.Get("X-Cos-Storage-Class"))
	o.Metadata, o.Encryption, o.Date, o.Tagged = info.UserMetadata, store.Encryption(encryptionOf(h)), dateOf(h), info.UserTagCount != 0
	o.Tagged = o.Tagged || cmp.Or(h.Get("X-Cos-Tagging-Count"), h.Get("X-Oss-Tagging-Count"), "0") != "0"
	o.Content = store.Content{
		Type: h.Get("Content-Type"), Encoding: h.Get("Content-Encoding"), Language: h.Get("Content-Language"),
		Disposition: h.Get("Content-Disposition"), CacheControl: h.Get("Cache-Control"), Expires: h.Get("Expires"),
		Redirect: h.Get("X-Amz-Website-Redirect-Location"),
	}
	o.InArchiveTier = h.Get("X-Amz-Archive-Status") != "" || strings.Contains(h.Get("X-Cos-Storage-Tier"), "ARCHIVE")
	o.Restored = info.Restore != nil && !info.Restore.OngoingRestore || strings.Contains(h.Get("X-Cos-Restore")+h.Get("X-Oss-Restore"), `"false"`)
	return o
}

// verbatim gives an object the values that the store has sent in place of the library's, so that a write repeats them.
func verbatim(o store.Object, h http.Header) store.Object {
	for name := range o.Metadata {
		o.Metadata[name] = h.Get("X-Amz-Meta-" + name)
	}
	o.Content.Expires = h.Get("Expires")
	return o
}

// asStored gets objects as they are stored. Cloudflare's R2 and Google unpack one with Content-Encoding: gzip unless the request accepts
// gzip. But a request that does may have its answer compressed on the way. So only a request whose answer was unpacked is sent again, and
// accepts it.
type asStored struct {
	next http.RoundTripper
	weak atomic.Bool // the store's ETags are weak in any case
}

// RoundTrip implements http.RoundTripper.
func (s *asStored) RoundTrip(r *http.Request) (*http.Response, error) {
	answer, err := s.next.RoundTrip(r)
	if err != nil || r.Method != http.MethodGet && r.Method != http.MethodHead || answer.StatusCode != http.StatusOK || IsListing(r) {
		return answer, err
	}
	if h := answer.Header; !saysUnpacked(h) && (!isWeak(h) || h.Get("Content-Encoding") != "" || s.weak.Load()) {
		return answer, nil
	}
	answer.Body.Close()
	again := r.Clone(r.Context())
	again.Header.Set("Accept-Encoding", "gzip") // it is not signed
	if answer, err = s.next.RoundTrip(again); err != nil || answer.StatusCode >= 300 || !isWeak(answer.Header) {
		return answer, err
	}
	s.weak.Store(true)
	answer.Body.Close()
	return s.next.RoundTrip(r)
}

// saysUnpacked says whether the head of an answer tells that the store has unpacked the object.
func saysUnpacked(h http.Header) bool {
	return h.Get("X-Goog-Stored-Content-Encoding") == "gzip" && h.Get("Content-Encoding") == ""
}

func isWeak(h http.Header) bool { return strings.HasPrefix(h.Get("ETag"), "W/") }

// checkAsStored returns an error if the headers of a response show that its body is not the stored bytes.
func checkAsStored(status int, h http.Header) error {
	if saysUnpacked(h) || isWeak(h) && h.Get("Content-Encoding") == "" && status == http.StatusOK && h.Get("Content-Length") == "" {
		return &ufs.Reason{Errno: syscall.EIO, Text: "the store unpacks the object, and does not send its stored bytes: remove its Content-Encoding"}
	}
	if isWeak(h) && h.Get("Content-Encoding") != "" {
		return &ufs.Reason{Errno: syscall.EIO, Text: "something between here and the store compressed the answer", Temporary: true}
	}
	return nil
}

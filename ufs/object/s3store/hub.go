package s3store

import (
	"context"
	"crypto/md5"
	"encoding/base64"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"syscall"

	"goosefs/ufs"
	"goosefs/ufs/object/store"
)

// A [HubStore] implements [store.Store] for the buckets of the Hugging Face hub, over its S3 gateway. It follows the hub's page
// "S3 Compatibility", and has not run against the hub itself.
//
// The gateway takes no key that ends in a slash, so a directory gets the marker that Hadoop's older clients make. It ignores the parameters
// of what it lacks, so a request about tags or versions would be one about the object or the bucket, and none is sent. It redirects reads:
// see [following]. It keeps no metadata: see [HubStore.IsMadeOf].

// HubConfig describes a bucket. It implements [store.Backend].
type HubConfig struct{ Config }

// Open implements [store.Backend].
func (cfg HubConfig) Open(transport http.RoundTripper) (store.Store, error) {
	cfg.Transport = following{transport}
	gateway, err := New(cfg.Config)
	return &HubStore{gateway, gateway}, err
}

// HubStore is one bucket. It has only those abilities of S3 that it names.
type HubStore struct {
	store.Store
	store.UploadLister
}

var (
	_ store.KeyChecker  = (*HubStore)(nil)
	_ store.PartMatcher = (*HubStore)(nil)
)

const longestKey = 1024

func isMarker(key string) bool { return strings.HasSuffix(key, "/") }

// storedKey returns the key under which an object or a marker is written.
func storedKey(key string) string {
	if isMarker(key) {
		return strings.TrimSuffix(key, "/") + store.FolderSuffix
	}
	return key
}

func failure(errno syscall.Errno, text string) error {
	return &store.Error{Reason: &ufs.Reason{Errno: errno, Text: text}, Err: errno}
}

// CheckKey implements [store.KeyChecker].
func (s *HubStore) CheckKey(key string) error {
	if strings.Contains(key, `\`) || strings.Contains(key, "../") || strings.HasSuffix(key, "..") {
		return failure(syscall.EINVAL, "the hub takes no name that has a backslash or ends in two dots: choose another name")
	}
	if len(storedKey(key)) > longestKey {
		return failure(syscall.ENAMETOOLONG, "the marker of the directory would have too long a key: choose a shorter path")
	}
	return nil
}

// Head implements [store.Store].
func (s *HubStore) Head(ctx context.Context, key, versionID string) (store.Object, error) {
	if isMarker(key) {
		return store.Object{}, failure(syscall.ENOENT, "")
	}
	return s.Store.Head(ctx, key, versionID)
}

// Put implements [store.Store].
func (s *HubStore) Put(ctx context.Context, key string, data store.Payload, p store.Properties, c store.Condition) (store.Object, error) {
	return s.Store.Put(ctx, storedKey(key), data, p, c)
}

// Remove implements [store.Store]. Callers remove a folder marker by its own key.
func (s *HubStore) Remove(ctx context.Context, key string) error {
	if isMarker(key) {
		return nil
	}
	return s.Store.Remove(ctx, key)
}

// RemoveMany implements [store.Store].
func (s *HubStore) RemoveMany(ctx context.Context, objects []store.Ref) []error {
	var results []error
	if files := slices.DeleteFunc(slices.Clone(objects), func(o store.Ref) bool { return isMarker(o.Key) }); len(files) > 0 {
		results = s.Store.RemoveMany(ctx, files)
	}
	errs := make([]error, len(objects))
	for i, o := range objects {
		if !isMarker(o.Key) {
			errs[i], results = results[0], results[1:]
		}
	}
	return errs
}

// Versioning implements [store.Store].
func (s *HubStore) Versioning(context.Context) (store.Versioning, error) {
	return store.Versioning{}, nil
}

// ListVersions implements [store.Store].
func (s *HubStore) ListVersions(context.Context, store.Query) (store.Page, error) {
	return store.Page{}, failure(syscall.EOPNOTSUPP, "the hub keeps no versions of a bucket's objects")
}

// An object in the hub has no token by which its writer could know it after an answer that was lost. So the ETag of a part, as callers get
// it, also has the part's length and MD5, and such an object is known by its bytes.

// PutPart implements [store.Store].
func (s *HubStore) PutPart(ctx context.Context, to store.Upload, number int, data store.Payload) (store.Part, error) {
	part, err := s.Store.PutPart(ctx, to, number, data)
	part.ETag = fmt.Sprintf("%s %d %s", part.ETag, data.Size, data.MD5)
	return part, err
}

// Commit implements [store.Store].
func (s *HubStore) Commit(ctx context.Context, upload store.Upload, parts []store.Part, c store.Condition) (store.Object, error) {
	parts = slices.Clone(parts)
	for i := range parts {
		parts[i].ETag, _, _ = strings.Cut(parts[i].ETag, " ")
	}
	return s.Store.Commit(ctx, upload, parts, c)
}

// IsMadeOf implements [store.PartMatcher].
func (s *HubStore) IsMadeOf(ctx context.Context, o store.Object, parts []store.Part) (bool, error) {
	body, err := s.Get(ctx, store.Ref{Key: o.Key}, store.Range{})
	if ufs.Errno(err) == syscall.ENOENT {
		return false, nil
	} else if err != nil {
		return false, err
	}
	defer body.Close()
	left := o.Size
	for _, part := range parts {
		var (
			etag, sum string
			size      int64
		)
		if _, err := fmt.Sscan(part.ETag, &etag, &size, &sum); err != nil || size > left || body.Object.ETag != o.ETag {
			return false, nil
		}
		hash := md5.New()
		if _, err := io.CopyN(hash, body, size); err != nil {
			return false, err
		}
		if left -= size; base64.StdEncoding.EncodeToString(hash.Sum(nil)) != sum {
			return false, nil
		}
	}
	return left == 0, nil
}

// following follows the gateway's redirect of a read to its content network, once. That gets the range and no credentials. Its response is
// checked against ETag, range and length like any other.
type following struct{ next http.RoundTripper }

// RoundTrip implements http.RoundTripper.
func (f following) RoundTrip(r *http.Request) (*http.Response, error) {
	answer, err := f.next.RoundTrip(r)
	if err != nil || r.Method != http.MethodGet && r.Method != http.MethodHead ||
		!slices.Contains([]int{http.StatusFound, http.StatusTemporaryRedirect}, answer.StatusCode) {
		return answer, err
	}
	answer.Body.Close()
	at, err := r.URL.Parse(answer.Header.Get("Location"))
	if err != nil || answer.Header.Get("Location") == "" || at.Scheme != "https" && at.Scheme != r.URL.Scheme {
		return nil, &ufs.Reason{Errno: syscall.EIO, Text: "the gateway redirects a read to no address of https"}
	}
	again := (&http.Request{Method: r.Method, URL: at, Header: http.Header{}}).WithContext(r.Context())
	for _, name := range []string{"Range", "User-Agent", "Accept-Encoding"} {
		if value := r.Header.Get(name); value != "" {
			again.Header.Set(name, value)
		}
	}
	if answer, err = f.next.RoundTrip(again); err != nil {
		return nil, err
	}
	if answer.Request = r; answer.Header.Get("Last-Modified") == "" { // the library insists on one, and a read does not use it
		answer.Header.Set("Last-Modified", "Thu, 01 Jan 1970 00:00:00 GMT")
	}
	return answer, nil
}

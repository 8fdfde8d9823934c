package azstore

import (
	"cmp"
	"context"
	"net/http"
	"strconv"
	"strings"
	"syscall"
	"time"

	"goosefs/ufs/object/store"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore"
	"github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/blob"
)

// properties is what the headers of a response say of a blob.
type properties struct {
	store.Object      // a folder's Key ends in a slash
	folder       bool // it is flagged as one
	directory    bool // of a hierarchical namespace
	header       http.Header
}

func propertiesOf(name string, h http.Header) properties {
	encoded := map[string]*string{}
	for field := range h {
		if key, is := strings.CutPrefix(field, "X-Ms-Meta-"); is {
			encoded[key] = new(h.Get(field))
		}
	}
	p := properties{Object: written(h), directory: h.Get("X-Ms-Resource-Type") == "directory", header: h}
	var err error
	if p.Size, err = strconv.ParseInt(h.Get("Content-Length"), 10, 64); err != nil {
		p.Size = -1
	}
	p.Key, p.Date, p.Tagged = name, dateOf(h), cmp.Or(h.Get("X-Ms-Tag-Count"), "0") != "0"
	p.Metadata, p.folder = decodeMetadata(encoded)
	if p.folder = p.directory || p.folder && p.Size == 0; p.folder {
		p.Key += "/"
	}
	p.Content = store.Content{
		Type: h.Get("Content-Type"), Encoding: h.Get("Content-Encoding"), Language: h.Get("Content-Language"),
		Disposition: h.Get("Content-Disposition"), CacheControl: h.Get("Cache-Control"),
	}
	if h.Get("X-Ms-Access-Tier-Inferred") != "true" {
		p.StorageClass = h.Get("X-Ms-Access-Tier")
	}
	if scope := h.Get("X-Ms-Encryption-Scope"); scope != "" && !strings.HasPrefix(scope, "$") { // $account-encryption-key is none
		p.Encryption = store.Encryption{scopeKey: {scope}}
	}
	return p
}

// written describes the blob that a request has made.
func written(h http.Header) store.Object {
	modified, err := http.ParseTime(h.Get("Last-Modified"))
	if err != nil {
		modified = dateOf(h)
	}
	return store.Object{ETag: strings.Trim(h.Get("ETag"), `"`), VersionID: h.Get("X-Ms-Version-Id"), LastModified: modified}
}

// dateOf returns the time of a response; by this host's clock if it has none.
func dateOf(h http.Header) time.Time {
	if date, err := http.ParseTime(h.Get("Date")); err == nil {
		return date
	}
	return time.Now()
}

// stat describes a blob, which may be a folder.
func (s *Store) stat(ctx context.Context, name, versionID string) (properties, error) {
	if name == "" || strings.Contains(name, `\`) { // the request would be for the container, or for another blob
		return properties{}, failure(syscall.ENOENT, "")
	}
	ctx, response := capture(ctx)
	if _, err := s.blob(name, versionID).GetProperties(ctx, nil); err != nil {
		return properties{}, s.classify(err)
	}
	p := propertiesOf(name, response().Header)
	p.VersionID = cmp.Or(p.VersionID, versionID)
	return p, nil
}

// Head implements [store.Store].
func (s *Store) Head(ctx context.Context, key, versionID string) (store.Object, error) {
	p, err := s.stat(ctx, strings.TrimSuffix(key, "/"), versionID)
	switch {
	case err != nil:
		return store.Object{}, err
	case p.Key != key:
		return store.Object{}, failure(syscall.ENOENT, "")
	case p.isOwnPendingCopy():
		return store.Object{}, failure(syscall.EAGAIN, "Azure is still copying into the blob")
	}
	if versionID == "" {
		s.listed.add(p.Date, p.Object)
	}
	return p.Object, nil
}

// Get implements [store.Store].
func (s *Store) Get(ctx context.Context, from store.Ref, r store.Range) (store.Body, error) {
	ctx, response := capture(ctx)
	download, err := s.blob(from.Key, from.VersionID).BlobClient().DownloadStream(ctx, &blob.DownloadStreamOptions{
		Range: blob.HTTPRange{Offset: r.Offset, Count: r.Length}, AccessConditions: conditionsOf(store.Condition{ETag: from.ETag}),
	})
	if err != nil {
		return store.Body{}, s.classify(err)
	}
	p := propertiesOf(from.Key, response().Header)
	p.VersionID = cmp.Or(p.VersionID, from.VersionID)
	return store.Body{ReadCloser: download.Body, Object: p.Object, Status: response().StatusCode, Header: p.header}, nil
}

func conditionsOf(c store.Condition) *blob.AccessConditions {
	conditions := &blob.ModifiedAccessConditions{IfMatch: quoted(c.ETag)}
	if c.Absent {
		conditions.IfNoneMatch = new(azcore.ETagAny)
	}
	return &blob.AccessConditions{ModifiedAccessConditions: conditions}
}

func quoted(etag string) *azcore.ETag {
	if etag == "" {
		return nil
	}
	return new(azcore.ETag(`"` + etag + `"`))
}

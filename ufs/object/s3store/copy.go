package s3store

import (
	"context"
	"maps"
	"net/http"
	"net/url"
	"strings"
	"syscall"

	"goosefs/ufs"
	"goosefs/ufs/object/store"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/encrypt"
	"github.com/minio/minio-go/v7/pkg/s3utils"
)

const taggingDirective = "X-Amz-Tagging-Directive"

// Copy implements [store.Store].
func (s *Store) Copy(ctx context.Context, from store.Ref, key string, p store.Properties, cond store.Condition) (store.Object, error) {
	ctx, c := s.newWrite(ctx, cond, s.extraHeaders(p))
	header := s.sourceHeader(from)
	header.Set("X-Amz-Metadata-Directive", "REPLACE")
	if p.Tags != nil {
		header.Set(taggingDirective, "REPLACE")
	}
	maps.Copy(header, s.putOptions(p).Header())
	made, err := s.core.CopyObject(ctx, s.cfg.Bucket, from.Key, s.cfg.Bucket, key, flatten(header),
		minio.CopySrcOptions{VersionID: from.VersionID}, minio.PutObjectOptions{})
	if err == nil && made.ETag == "" {
		err = errHalfCopied()
	}
	return c.made(made.ETag), s.classify(c, err)
}

// CopyPart implements [store.Store].
func (s *Store) CopyPart(ctx context.Context, to store.Upload, number int, from store.Ref, r store.Range) (store.Part, error) {
	ctx, c := newCall(ctx)
	// Ceph 16 unescapes the source of this request twice: it copies another key, or its gateway crashes.
	if s.transport.ceph.Load() && strings.ContainsAny(from.Key, "%?") {
		return store.Part{}, s.classify(c, &ufs.Reason{Errno: syscall.EOPNOTSUPP, Text: "Ceph cannot copy a range of a key with % or ?"})
	}
	header := s.sourceHeader(from)
	if from.VersionID != "" { // the library has no option for it
		header.Set("X-Amz-Copy-Source", s3utils.EncodePath(s.cfg.Bucket+"/"+from.Key)+"?versionId="+url.QueryEscape(from.VersionID))
	}
	part, err := s.core.CopyObjectPart(ctx, s.cfg.Bucket, from.Key, s.cfg.Bucket, to.Key, to.ID, number, r.Offset, r.Length, flatten(header))
	if err == nil && part.ETag == "" {
		err = errHalfCopied()
	}
	return store.Part{Number: number, ETag: strings.Trim(part.ETag, `"`), CRC32C: part.ChecksumCRC32C}, s.classify(c, err)
}

// sourceHeader has what a request says of the object that it copies.
func (s *Store) sourceHeader(o store.Ref) http.Header {
	header := http.Header{}
	if o.ETag != "" {
		header.Set("X-Amz-Copy-Source-If-Match", `"`+o.ETag+`"`)
	}
	if key := s.ownKey(); key != nil {
		encrypt.SSECopy(key).Marshal(header)
		key.Marshal(header)
	}
	return header
}

func flatten(header http.Header) map[string]string {
	flat := map[string]string{}
	for name := range header {
		flat[name] = header.Get(name)
	}
	return flat
}

// errHalfCopied is an answer that began as a success and has an error in its body.
func errHalfCopied() error {
	return &ufs.Reason{Errno: syscall.EIO, Text: "the store began to copy and failed", Temporary: true}
}

package s3store

import (
	"context"
	"io"
	"net/http"
	"strings"
	"syscall"

	"goosefs/ufs"
	"goosefs/ufs/object/store"

	"github.com/minio/minio-go/v7"
)

// Forbid is the header by which a request says that it must not replace an object, with [Config.Forbids].
const Forbid = "X-Cos-Forbid-Overwrite"

const algorithmHeader = "X-Amz-Checksum-Algorithm"

// newWrite is newCall for a request that makes an object, or begins to.
func (s *Store) newWrite(ctx context.Context, cond store.Condition, extra http.Header) (context.Context, *call) {
	ctx, c := newCall(ctx)
	switch c.extra = extra; {
	case cond.Absent && s.cfg.Forbids:
		extra.Set(Forbid, "true")
	case cond.Absent:
		extra.Set("If-None-Match", "*")
	case cond.ETag != "":
		extra.Set("If-Match", `"`+cond.ETag+`"`)
	}
	return ctx, c
}

// extraHeaders has the properties that putOptions lacks. The library would drop tags that are not ASCII, and an Expires that is no time.
func (s *Store) extraHeaders(p store.Properties) http.Header {
	h := http.Header{}
	if p.ACL == nil && s.cfg.ACL != "" {
		h.Set(aclHeader, s.cfg.ACL)
	}
	for name, value := range p.ACL {
		h.Set(name, value)
	}
	if len(p.Tags) > 0 {
		h.Set(taggingHeader, encodeTags(p.Tags))
	}
	if p.Content.Expires != "" {
		h.Set("Expires", p.Content.Expires)
	}
	return h
}

func (s *Store) putOptions(p store.Properties) minio.PutObjectOptions {
	options := minio.PutObjectOptions{
		ContentType: p.Content.Type, ContentEncoding: p.Content.Encoding, ContentLanguage: p.Content.Language,
		ContentDisposition: p.Content.Disposition, CacheControl: p.Content.CacheControl, WebsiteRedirectLocation: p.Content.Redirect,
		ServerSideEncryption: s.encryptionFor(encryption(p.Encryption)), StorageClass: p.StorageClass,
		UserMetadata: map[string]string{}, DisableContentSha256: true,
	}
	for name, value := range p.Metadata {
		options.UserMetadata["X-Amz-Meta-"+name] = value // without the prefix the library takes some for headers
	}
	return options
}

// Put implements [store.Store].
func (s *Store) Put(ctx context.Context, key string, data store.Payload, p store.Properties, cond store.Condition) (store.Object, error) {
	ctx, c := s.newWrite(ctx, cond, s.extraHeaders(p))
	made, err := s.core.PutObject(ctx, s.cfg.Bucket, key, io.NewSectionReader(data.Data, 0, data.Size), data.Size, data.MD5, "", s.putOptions(p))
	return c.made(made.ETag), s.classify(c, err)
}

// Begin implements [store.Store].
func (s *Store) Begin(ctx context.Context, key string, p store.Properties, wantCRC bool) (id string, crc bool, err error) {
	ctx, c := s.newWrite(ctx, store.Condition{}, s.extraHeaders(p))
	options := s.putOptions(p)
	if wantCRC {
		options.UserMetadata[algorithmHeader] = minio.ChecksumCRC32C.String()
	}
	if id, err = s.core.NewMultipartUpload(ctx, s.cfg.Bucket, key, options); err != nil {
		return "", false, s.classify(c, err)
	}
	return id, wantCRC && c.header.Get(algorithmHeader) == minio.ChecksumCRC32C.String(), nil
}

// PutPart implements [store.Store].
func (s *Store) PutPart(ctx context.Context, to store.Upload, number int, data store.Payload) (store.Part, error) {
	ctx, c := newCall(ctx)
	options := minio.PutObjectPartOptions{SSE: s.ownKey(), Md5Base64: data.MD5, DisableContentSha256: true}
	if data.CRC32C != "" {
		options.CustomHeader = http.Header{}
		options.CustomHeader.Set(minio.ChecksumCRC32C.Key(), data.CRC32C)
	}
	part, err := s.core.PutObjectPart(ctx, s.cfg.Bucket, to.Key, to.ID, number, io.NewSectionReader(data.Data, 0, data.Size), data.Size, options)
	return store.Part{Number: number, ETag: part.ETag, CRC32C: data.CRC32C}, s.classify(c, err)
}

// Commit implements [store.Store].
func (s *Store) Commit(ctx context.Context, upload store.Upload, parts []store.Part, cond store.Condition) (store.Object, error) {
	ctx, c := s.newWrite(ctx, cond, http.Header{})
	list := make([]minio.CompletePart, len(parts))
	for i, p := range parts {
		list[i] = minio.CompletePart{PartNumber: p.Number, ETag: p.ETag, ChecksumCRC32C: p.CRC32C}
	}
	made, err := s.core.CompleteMultipartUpload(ctx, s.cfg.Bucket, upload.Key, upload.ID, list, minio.PutObjectOptions{ServerSideEncryption: s.ownKey()})
	// Ceph 16 says this, with status 500, also of an upload that is gone. Repeating the request would never end.
	if strings.Contains(minio.ToErrorResponse(err).Message, "completion is already in progress") {
		ctx, c := newCall(ctx)
		if _, gone := s.core.ListObjectParts(ctx, s.cfg.Bucket, upload.Key, upload.ID, 0, 1); ufs.Errno(s.classify(c, gone)) == syscall.ENOENT {
			return store.Object{}, s.classify(c, gone)
		}
	}
	return c.made(made.ETag), s.classify(c, err)
}

// Abort implements [store.Store].
func (s *Store) Abort(ctx context.Context, upload store.Upload) error {
	ctx, c := newCall(ctx)
	return s.classify(c, s.core.AbortMultipartUpload(ctx, s.cfg.Bucket, upload.Key, upload.ID))
}

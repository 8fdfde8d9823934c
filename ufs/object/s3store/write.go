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
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"syscall"

	"goosefs/ufs"
	"goosefs/ufs/object/store"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/encrypt"
	"github.com/minio/minio-go/v7/pkg/s3utils"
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
	options := s.putOptions(p)
	if data.CRC32C != "" {
		options.UserMetadata[minio.ChecksumCRC32C.Key()] = data.CRC32C
	}
	answer, err := s.core.PutObject(ctx, s.cfg.Bucket, key, io.NewSectionReader(data.Data, 0, data.Size), data.Size, data.MD5, "", options)
	made := c.made(answer.ETag)
	made.CheckedCRC = data.CRC32C != "" && answer.ChecksumCRC32C == data.CRC32C
	return made, s.classify(c, err)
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

// encryptionFor chooses between the configured encryption and that of an earlier object, which may be empty.
func (s *Store) encryptionFor(earlier encryption) encrypt.ServerSide {
	if len(earlier) > 0 && s.ownKey() == nil && (earlier.Type() == encrypt.KMS || s.cfg.Encryption == nil) {
		return maps.Clone(earlier).inContextOf(s.cfg.Encryption)
	}
	return s.cfg.Encryption
}

// encryption is the headers that say how the store has encrypted an object, with a key that it keeps. A request says it in the same words.
type encryption http.Header

func encryptionOf(answer http.Header) encryption {
	e := encryption{}
	for name, values := range answer {
		if strings.Contains(name, "-Server-Side-Encryption") && !strings.Contains(name, "-Customer-") {
			e[name] = values
		}
	}
	return e
}

// inContextOf adds the context of the mount's encryption, if both are by KMS. A HEAD does not show an object's context, and a key's
// policy may demand one.
func (e encryption) inContextOf(mount encrypt.ServerSide) encryption {
	if mount == nil || e.Type() != encrypt.KMS {
		return e
	}
	header := http.Header{}
	mount.Marshal(header)
	if context := header.Get(encrypt.SseEncryptionContext); context != "" {
		http.Header(e).Set(encrypt.SseEncryptionContext, context)
	}
	return e
}

// Type implements [encrypt.ServerSide].
func (e encryption) Type() encrypt.Type {
	for name, values := range e {
		if strings.HasSuffix(name, "-Server-Side-Encryption") && !slices.Contains(values, "AES256") {
			return encrypt.KMS
		}
	}
	return encrypt.S3
}

// Marshal implements [encrypt.ServerSide].
func (e encryption) Marshal(h http.Header) { maps.Copy(h, e) }

// ownKey is the customer's own key of encryption, which goes with every read; nil if the store keeps the key.
func (s *Store) ownKey() encrypt.ServerSide {
	if s.cfg.Encryption != nil && s.cfg.Encryption.Type() == encrypt.SSEC {
		return s.cfg.Encryption
	}
	return nil
}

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

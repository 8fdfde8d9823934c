package object

import (
	"bytes"
	"cmp"
	"maps"
	"mime"
	"net/http"
	"path"
	"slices"
	"strings"

	"goosefs/ufs"
	"goosefs/ufs/internal/s3fs"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/encrypt"
)

// A store gives an object only what the request that makes it says. So a copy, and the next version of a file, repeat what a HEAD has
// shown of the object before. The mount's encryption and storage class are for objects that have none of their own.

const (
	metaPrefix   = "X-Amz-Meta-"
	mostMetadata = 2 << 10 // bytes of the names and values of one object's metadata
	untyped      = "application/octet-stream"
)

// put is what all new objects have in common.
func (u *UFS) put(token string) minio.PutObjectOptions {
	options := minio.PutObjectOptions{
		ServerSideEncryption: u.opt.Encryption, StorageClass: u.opt.Storage, DisableContentSha256: true, UserMetadata: map[string]string{},
	}
	if token != "" {
		options.UserMetadata[tokenKey] = token
	}
	return options
}

// newFile describes a file that replaces none.
func (u *UFS) newFile(name, token string) minio.PutObjectOptions {
	options := u.put(token)
	options.ContentType = typeOf(name)
	return options
}

// typeOf is the media type of a name's extension. It has no charset: the name does not tell one.
func typeOf(name string) string {
	kind, _, _ := strings.Cut(mime.TypeByExtension(path.Ext(name)), ";")
	return cmp.Or(kind, untyped)
}

// like describes an object as another one is described, but for the metadata.
func (u *UFS) like(o minio.ObjectInfo, name, token string) minio.PutObjectOptions {
	options := u.put(token)
	options.ContentType, options.Expires = o.ContentType, o.Expires
	if o.ContentType == untyped && o.UserMetadata[tokenKey] != "" { // ours, such as a temporary file that gets its real name
		options.ContentType = typeOf(name)
	}
	options.CacheControl = o.Headers.Get("Cache-Control")
	options.ContentDisposition = o.Headers.Get("Content-Disposition")
	options.ContentLanguage = o.Headers.Get("Content-Language")
	options.WebsiteRedirectLocation = o.Headers.Get("X-Amz-Website-Redirect-Location")
	if class := storageClass(o); class != "" && class != "STANDARD" && !archived(o) { // what is written can be read
		options.StorageClass = class
	}
	if own := encryptionOf(o.Headers); len(own) > 0 && u.ownKey() == nil && (own.Type() == encrypt.KMS || u.opt.Encryption == nil) {
		options.ServerSideEncryption = own.inContextOf(u.opt.Encryption)
	}
	return options
}

// nextVersion describes the file of a draft, which replaces old unless that is nil. start is the beginning of its bytes, if they are known.
func (u *UFS) nextVersion(old *minio.ObjectInfo, name string, d ufs.Draft, start []byte) minio.PutObjectOptions {
	options := u.newFile(name, d.Token)
	if old != nil {
		options = u.like(*old, name, d.Token)
	}
	if d.Attributes != nil {
		maps.Copy(options.UserMetadata, s3fs.Encode(*d.Attributes, false))
	}
	if d.Headers != nil {
		return withHeaders(options, *d.Headers)
	}
	if old == nil {
		return options
	}
	keepsAttributes := d.Attributes == nil && !s3fs.IsLink(old.UserMetadata)
	if old.ContentEncoding == "gzip" && bytes.HasPrefix(start, []byte("\x1f\x8b")) {
		options.ContentEncoding = old.ContentEncoding
	}
	room := mostMetadata - sizeOf(options.UserMetadata)
	for _, key := range slices.Sorted(maps.Keys(old.UserMetadata)) {
		switch size := len(key) + len(old.UserMetadata[key]); {
		case ofOneVersion(key), s3fs.IsKey(key) && !keepsAttributes:
		case size > room:
			u.warn("a rewritten object has no room for all its metadata", "bucket", u.opt.Bucket, "key", u.key(name), "dropped", key)
		default:
			options.UserMetadata[metaPrefix+key] = old.UserMetadata[key] // without the prefix the library takes some for headers
			room -= size
		}
	}
	return options
}

// ofOneVersion says whether metadata describes the bytes of one version. Its program would misjudge the next one by it.
func ofOneVersion(key string) bool {
	switch key = strings.ToLower(key); key {
	case "mtime", "md5chksum", "s3cmd-attrs", "goog-reserved-file-mtime", "src_last_modified_millis", "md5", "sha1", "sha256":
		return true
	}
	return strings.HasPrefix(key, "goosefs-") || strings.HasPrefix(key, "x-amz-") // the latter are of encryption by a client
}

// copyOf describes the copy of an object. It notes the object's version, and those before it, as far as there is room.
func (u *UFS) copyOf(o minio.ObjectInfo, name string) minio.PutObjectOptions {
	options := u.like(o, name, "")
	options.ContentEncoding = o.ContentEncoding
	room := mostMetadata - len(wasKey)
	for key, value := range o.UserMetadata {
		if key != wasKey {
			options.UserMetadata[metaPrefix+key] = value
			room -= len(key) + len(value)
		}
	}
	var versions []string
	room = min(room, mostWas) + 1
	for _, v := range append([]string{string(u.pinOf(o).version())}, strings.Split(o.UserMetadata[wasKey], "|")...) {
		if v != "" && len(v) < room && !slices.Contains(versions, v) {
			versions, room = append(versions, v), room-len(v)-1
		}
	}
	if len(versions) > 0 {
		options.UserMetadata[wasKey] = strings.Join(versions, "|")
	}
	return options
}

func sizeOf(metadata map[string]string) (n int) {
	for key, value := range metadata {
		n += len(key) + len(value)
	}
	return n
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

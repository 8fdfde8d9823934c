package object

import (
	"bytes"
	"cmp"
	"context"
	"maps"
	"mime"
	"path"
	"slices"
	"strings"

	"goosefs/ufs"
	"goosefs/ufs/internal/s3fs"
	"goosefs/ufs/internal/store"
)

// A store gives an object only what the request that makes it says. So a copy, and the next version of a file, repeat what a HEAD has
// shown of the object before. The mount's encryption and storage class are for objects that have none of their own.

const (
	mostMetadata = 2 << 10 // bytes of the names and values of one object's metadata
	untyped      = "application/octet-stream"
)

// put is what all new objects have in common.
func (u *UFS) put(token string) store.Properties {
	options := store.Properties{StorageClass: u.opt.Storage, Metadata: map[string]string{}}
	if token != "" {
		options.Metadata[tokenKey] = token
	}
	return options
}

// newFile describes a file that replaces none.
func (u *UFS) newFile(name, token string) store.Properties {
	options := u.put(token)
	options.Content.Type = typeOf(name)
	return options
}

// typeOf is the media type of a name's extension. It has no charset: the name does not tell one.
func typeOf(name string) string {
	kind, _, _ := strings.Cut(mime.TypeByExtension(path.Ext(name)), ";")
	return cmp.Or(kind, untyped)
}

// like describes an object as another one is described, but for the metadata.
func (u *UFS) like(o store.Object, name, token string) store.Properties {
	options := u.put(token)
	options.Content, options.Encryption, options.Origin.Key = o.Content, o.Encryption, o.Key
	options.Content.Encoding = ""                                                 // it depends on the bytes
	if cmp.Or(o.Content.Type, untyped) == untyped && o.Metadata[tokenKey] != "" { // ours, such as a temporary file that gets its real name
		options.Content.Type = typeOf(name)
	}
	if class := o.StorageClass; class != "" && class != "STANDARD" && !archived(o) { // what is written can be read
		options.StorageClass = class
	}
	return options
}

// describeDraft is nextVersion, with the version that a renamed file had under its old name in place of old.
func (u *UFS) describeDraft(ctx context.Context, op string, old *store.Object, name string, d ufs.Draft, start []byte) (store.Properties, error) {
	before, err := u.replaced(ctx, op, d.Before.Name, d.Before.Version)
	if err != nil && !ufs.Refused(err) {
		return store.Properties{}, err
	}
	return u.nextVersion(cmp.Or(before, old), name, d, start), nil
}

// nextVersion describes the file of a draft, which replaces old unless that is nil. start is the beginning of its bytes, if they are known.
func (u *UFS) nextVersion(old *store.Object, name string, d ufs.Draft, start []byte) store.Properties {
	options := u.newFile(name, d.Token)
	if old != nil {
		options = u.like(*old, name, d.Token)
	}
	if d.Attributes != nil {
		maps.Copy(options.Metadata, u.notation().Encode(*d.Attributes, false))
	}
	if d.Headers != nil {
		return u.withHeaders(options, *d.Headers)
	}
	if old == nil {
		return options
	}
	keepsAttributes := d.Attributes == nil && !s3fs.IsLink(old.Metadata)
	if old.Content.Encoding == "gzip" && bytes.HasPrefix(start, []byte("\x1f\x8b")) {
		options.Content.Encoding = old.Content.Encoding
	}
	room := mostMetadata - sizeOf(options.Metadata)
	for _, key := range slices.Sorted(maps.Keys(old.Metadata)) {
		switch size := len(key) + len(old.Metadata[key]); {
		case ofOneVersion(key), s3fs.IsKey(key) && !keepsAttributes:
		case size > room:
			u.warn("a rewritten object has no room for all its metadata", "bucket", u.opt.Bucket, "key", u.key(name), "dropped", key)
		default:
			options.Metadata[key] = old.Metadata[key]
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
func (u *UFS) copyOf(o store.Object, name string) store.Properties {
	options := u.like(o, name, "")
	options.Content.Encoding = o.Content.Encoding
	if o.Metadata[tokenKey] != "" { // perhaps stored by release 0.6, which had one notation for all stores
		o.Metadata = u.timeInOwnNotation(o.Metadata)
	}
	room := mostMetadata - len(wasKey)
	for key, value := range o.Metadata {
		if key != wasKey {
			options.Metadata[key] = value
			room -= len(key) + len(value)
		}
	}
	var versions []string
	room = min(room, mostWas) + 1
	for _, v := range append([]string{string(u.pinOf(o).version())}, strings.Split(o.Metadata[wasKey], "|")...) {
		if v != "" && len(v) < room && !slices.Contains(versions, v) {
			versions, room = append(versions, v), room-len(v)-1
		}
	}
	if len(versions) > 0 {
		options.Metadata[wasKey] = strings.Join(versions, "|")
	}
	return options
}

// timeInOwnNotation converts a time in seconds if the store's programs want a date. Any other metadata stays as it is.
func (u *UFS) timeInOwnNotation(metadata map[string]string) map[string]string {
	if !u.opt.RFC3339Times {
		return metadata
	}
	return u.notation().Convert(metadata)
}

func sizeOf(metadata map[string]string) (n int) {
	for key, value := range metadata {
		n += len(key) + len(value)
	}
	return n
}

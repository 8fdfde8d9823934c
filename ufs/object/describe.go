package object

import (
	"bytes"
	"cmp"
	"context"
	"io"
	"maps"
	"mime"
	"path"
	"slices"
	"strings"
	"syscall"

	"goosefs/ufs"
	"goosefs/ufs/object/store"
)

// describer decides what a new object gets besides its bytes: headers, metadata, tags and ACL. It also reads those (headers.go).
type describer struct {
	*bucket

	acls      trait // objects have ACLs
	tagCounts trait // a HEAD shows these keys which objects have tags
}

// A store gives an object only what the request that makes it says. So a copy, and the next version of a file, repeat what the object
// before has: what a HEAD shows, and what [describer.withCarried] reads. The mount's encryption, storage class and ACL are for new files.
//
// Where metadata has no room, goosefs leaves out its own that it can do without. It drops no other: the store refuses the write then.

const (
	untyped   = "application/octet-stream"
	gzipMagic = "\x1f\x8b"
	s3cmdKey  = "S3cmd-Attrs" // such as gid:0/md5:…/mode:33152/mtime:…/uid:0
)

// put is what all new objects have in common.
func (ds *describer) put(token string) store.Properties {
	options := store.Properties{StorageClass: ds.opt.Storage, Metadata: map[string]string{}}
	if token != "" {
		options.Metadata[tokenKey] = token
	}
	return options
}

// typeOf is the media type of a name's extension. It has no charset: the name does not tell one.
func typeOf(name string) string {
	kind, _, _ := strings.Cut(mime.TypeByExtension(path.Ext(name)), ";")
	return cmp.Or(kind, untyped)
}

// like describes an object as another one is described, but for the metadata.
func (ds *describer) like(o store.Object, name string) store.Properties {
	options := ds.put("")
	options.Content, options.Encryption, options.Tags, options.ACL, options.Origin.Key = o.Content, o.Encryption, o.Tags, o.ACL, o.Key
	if cmp.Or(o.Content.Type, untyped) == untyped && o.Metadata[tokenKey] != "" { // ours, such as a temporary file that gets its real name
		options.Content.Type = typeOf(name)
	}
	if !archived(o) { // what is written can be read
		options.StorageClass = o.StorageClass
	}
	return options
}

// describeDraft describes the file of a draft. old is the object that it replaces, or nil. content is its bytes, if they are known.
func (ds *describer) describeDraft(ctx context.Context, op string, old *store.Object, name string, d ufs.Draft, content []byte) (p store.Properties, err error) {
	if !d.Edit || d.Headers != nil {
		return ds.firstVersion(name, d), nil
	}
	from := name
	if d.Before.Version != "" {
		from = d.Before.Name
		if old, err = ds.replaced(ctx, op, from, d.Before.Version); err != nil {
			return p, err
		} else if old == nil && d.Before.Strict {
			return p, ds.errChanging(op, from)
		}
	}
	if old == nil || store.IsLink(old.Metadata) || d.Attributes != nil && d.Attributes.Link != "" {
		return ds.firstVersion(name, d), nil
	}
	before, err := ds.withCarried(ctx, op, from, *old)
	if err == nil && before.Content.Encoding == "gzip" && content != nil && !bytes.HasPrefix(content, []byte(gzipMagic)) {
		before.Content.Encoding, err = ds.encodingOfPlain(ctx, from, before)
	}
	if err == nil && d.Before.Strict { // no condition of the write holds it
		if old, err = ds.replaced(ctx, op, from, d.Before.Version); err == nil && old == nil {
			err = ds.errChanging(op, from)
		}
	}
	if d.Attributes != nil && d.Update != nil {
		d.Attributes = new(d.Update(storedAttributes(before)))
	}
	return ds.nextVersion(before, name, d), err
}

func (ds *describer) errChanging(op, name string) error {
	return ds.failed(op, name, syscall.EBUSY, "another name of the file is being changed")
}

// encodingOfPlain returns the Content-Encoding of bytes that are not gzip, in place of an object that is said to be. It is none if the
// edit has unpacked the object.
func (ds *describer) encodingOfPlain(ctx context.Context, name string, old store.Object) (string, error) {
	body, err := ds.Open(ctx, name, ds.pinOf(old).version(), 0, min(old.Size, int64(len(gzipMagic))))
	var start []byte
	if err == nil {
		defer body.Close()
		start, err = io.ReadAll(body)
	}
	if ufs.Retryable(err) {
		return "", err
	} else if string(start) == gzipMagic {
		return "", nil
	}
	return old.Content.Encoding, nil
}

// firstVersion describes a file that takes nothing from another object.
func (ds *describer) firstVersion(name string, d ufs.Draft) store.Properties {
	options := ds.put(d.Token)
	options.Content.Type = typeOf(name)
	if d.Attributes != nil {
		maps.Copy(options.Metadata, ds.notation().Encode(*d.Attributes, false))
	}
	if d.Headers != nil {
		return ds.withHeaders(options, *d.Headers)
	}
	return options
}

// nextVersion describes the new bytes of an object.
func (ds *describer) nextVersion(old store.Object, name string, d ufs.Draft) store.Properties {
	options := ds.like(old, name)
	for key, value := range old.Metadata {
		if key == s3cmdKey {
			value = strings.Join(slices.DeleteFunc(strings.Split(value, "/"), func(field string) bool {
				name, _, _ := strings.Cut(field, ":")
				return ofOneVersion(name)
			}), "/")
		}
		if !ofOneVersion(key) {
			options.Metadata[key] = value
		}
	}
	if d.Token != "" {
		options.Metadata[tokenKey] = d.Token
	}
	optional := []string{tokenKey}
	if d.Attributes != nil {
		options.Metadata = ds.notation().Update(options.Metadata, *d.Attributes, false)
		optional = append(dispensable(old, *d.Attributes), store.TimeKey)
	}
	ds.fit(options.Metadata, optional...)
	return options
}

// dispensable returns the keys of metadata that an object can do without when it gets some attributes: the token, and what says no more
// than its absence has.
func dispensable(old store.Object, a ufs.Attributes) []string {
	keys := []string{tokenKey}
	if old.Metadata[store.ModeKey] == "" && a.Mode == store.UsualMode {
		keys = append(keys, store.ModeKey)
	}
	if old.Metadata[store.TimeKey] == "" && a.ModTime.Unix() == old.LastModified.Unix() {
		keys = append(keys, store.TimeKey)
	}
	return keys
}

// fit deletes those optional keys for which the other metadata leaves no room. The first key has the first claim.
func (ds *describer) fit(metadata map[string]string, optional ...string) {
	all := maps.Clone(metadata)
	for _, key := range optional {
		delete(metadata, key)
	}
	for _, key := range optional {
		if value, has := all[key]; has && len(value) <= ds.roomFor(key, metadata) {
			metadata[key] = value
		}
	}
}

// roomFor returns how long the value of a further key may be. MinIO counts the prefix of each name, too.
func (ds *describer) roomFor(key string, metadata map[string]string) int {
	room := ds.opt.MostMetadata - len(metaPrefix+key)
	for key, value := range metadata {
		room -= len(metaPrefix) + len(key) + len(value)
	}
	return room
}

// ofOneVersion says whether metadata describes the bytes of one version. Its program would misjudge the next one by it.
func ofOneVersion(key string) bool {
	switch key = strings.ToLower(key); key {
	case "mtime", "md5chksum", "goog-reserved-file-mtime", "src_last_modified_millis", "md5", "sha1", "sha256":
		return true
	}
	return strings.HasPrefix(key, "goosefs-") || strings.HasPrefix(key, "x-amz-") // the latter are of encryption by a client
}

// copyOf describes the copy of an object. It notes the object's version, and those before it, as far as there is room.
func (ds *describer) copyOf(o store.Object, name string) store.Properties {
	options := ds.like(o, name)
	if o.Metadata[tokenKey] != "" { // perhaps stored by release 0.6, which had one notation for all stores
		o.Metadata = ds.timeInOwnNotation(o.Metadata)
	}
	maps.Copy(options.Metadata, o.Metadata)
	delete(options.Metadata, wasKey)
	var versions []string
	room := min(ds.roomFor(wasKey, options.Metadata), mostWas) + 1
	for _, v := range append([]string{string(ds.pinOf(o).version())}, strings.Split(o.Metadata[wasKey], "|")...) {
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
func (ds *describer) timeInOwnNotation(metadata map[string]string) map[string]string {
	if !ds.opt.RFC3339Times {
		return metadata
	}
	return ds.notation().Convert(metadata)
}

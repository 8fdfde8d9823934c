package object

import (
	"context"
	"encoding/xml"
	"errors"
	"io"
	"net/http"
	"strings"
	"syscall"

	"goosefs/ufs"
	"goosefs/ufs/internal/s3fs"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/tags"
)

var _ ufs.HeaderKeeper = (*UFS)(nil)

// keptKey is in the metadata of a marker that only keeps a directory from going with its last key.
const keptKey = "Goosefs-Kept"

// isOwnKey reports whether a key of metadata is goosefs's. Clients neither see nor set those.
func isOwnKey(key string) bool { return strings.HasPrefix(strings.ToLower(key), "goosefs-") }

// withHeaders describes an object as a client has put it. The token is left out if the client's metadata takes its room.
func withHeaders(options minio.PutObjectOptions, h ufs.Headers) minio.PutObjectOptions {
	f := h.Fields
	options.ContentType, options.ContentEncoding, options.ContentLanguage = f["content-type"], f["content-encoding"], f["content-language"]
	options.ContentDisposition, options.CacheControl, options.WebsiteRedirectLocation = f["content-disposition"], f["cache-control"], ""
	options.Expires, _ = http.ParseTime(f["expires"]) // what is no time is left out
	options.UserTags = h.Tags
	size := sizeOf(options.UserMetadata)
	for name, value := range f {
		key, is := strings.CutPrefix(name, strings.ToLower(metaPrefix))
		if _, taken := options.UserMetadata[http.CanonicalHeaderKey(key)]; is && !taken && !isOwnKey(key) {
			options.UserMetadata[metaPrefix+key], size = value, size+len(key)+len(value)
		}
	}
	if size > mostMetadata {
		delete(options.UserMetadata, tokenKey)
	}
	return options
}

// Headers implements [ufs.HeaderKeeper].
func (u *UFS) Headers(ctx context.Context, file ufs.Object) (h ufs.Headers, err error) {
	o, err := u.headOf(ctx, "stat", file)
	if err != nil {
		return h, err
	}
	h.Fields = map[string]string{}
	for _, name := range []string{"content-type", "content-encoding", "content-language", "content-disposition", "cache-control", "expires"} {
		if value := o.Headers.Get(name); value != "" {
			h.Fields[name] = value
		}
	}
	for key, value := range o.UserMetadata {
		if !isOwnKey(key) {
			h.Fields[strings.ToLower(metaPrefix+key)] = value
		}
	}
	if o.UserTagCount == 0 {
		return h, nil
	}
	if h.Tags, err = u.Tags(ctx, file.Name); ufs.Refused(err) {
		err = nil // the object may be read all the same
	}
	return h, err
}

// headOf is head of one version.
func (u *UFS) headOf(ctx context.Context, op string, file ufs.Object) (o minio.ObjectInfo, err error) {
	if file.Name, err = u.enter(ctx, op, file.Name); err != nil {
		return o, err
	}
	if o, err = u.head(ctx, op, file.Name); err == nil && !u.is(o, file.Version) {
		err = u.failed(op, file.Name, syscall.ESTALE, "the object changed")
	}
	return o, err
}

// Tags implements [ufs.HeaderKeeper].
func (u *UFS) Tags(ctx context.Context, name string) (found map[string]string, err error) {
	const op = "gettags"
	if name, err = u.enter(ctx, op, name); err != nil {
		return nil, err
	}
	err = u.do(ctx, op, name, func(ctx context.Context, c *call) error {
		set, err := u.store.GetObjectTagging(ctx, u.opt.Bucket, u.key(name), minio.GetObjectTaggingOptions{})
		switch {
		case err == nil:
			found = set.ToMap()
		case minio.ToErrorResponse(err).Code == "NoSuchTagSet":
			return nil
		case c.status == http.StatusOK && isOtherThanXML(err): // it has ignored the query, and sent the object
			return &ufs.Reason{Errno: syscall.EOPNOTSUPP, Text: "the store has no tags"}
		}
		return err
	})
	return found, err
}

func isOtherThanXML(err error) bool {
	return err == io.EOF || errors.As(err, new(*xml.SyntaxError)) || errors.As(err, new(xml.UnmarshalError))
}

// SetTags implements [ufs.HeaderKeeper]. A store that does not know the request could take it for that of the object itself, so it must
// first have answered one that only reads.
func (u *UFS) SetTags(ctx context.Context, file ufs.Object, wanted map[string]string) (err error) {
	const op = "settags"
	if file.Name, err = u.enterTarget(ctx, op, file.Name); err != nil {
		return err
	}
	set, err := tags.NewTags(wanted, true)
	if err != nil {
		return u.failed(op, file.Name, syscall.EINVAL, err.Error())
	}
	if _, err := u.headOf(ctx, op, file); err != nil {
		return err
	}
	if _, err := u.Tags(ctx, file.Name); err != nil {
		return err
	}
	return u.do(ctx, op, file.Name, func(ctx context.Context, _ *call) error {
		if len(wanted) == 0 {
			return u.store.RemoveObjectTagging(ctx, u.opt.Bucket, u.key(file.Name), minio.RemoveObjectTaggingOptions{})
		}
		return u.store.PutObjectTagging(ctx, u.opt.Bucket, u.key(file.Name), set, minio.PutObjectTaggingOptions{})
	})
}

// keepMarker puts a marker that [UFS.MarkerOf] does not count.
func (u *UFS) keepMarker(ctx context.Context, dir string) error {
	_, err := u.putMarker(ctx, dir, map[string]string{keptKey: "true"})
	return err
}

// MarkerOf implements [ufs.HeaderKeeper].
func (u *UFS) MarkerOf(ctx context.Context, dir string) (ufs.MarkerKind, error) {
	const op = "stat"
	dir, err := u.enter(ctx, op, dir)
	if err != nil {
		return ufs.NoMarker, err
	}
	o, err := u.head(ctx, op, dir+"/")
	if ufs.Errno(err) == syscall.ENOENT {
		o, err = u.folderMarker(ctx, op, dir)
	}
	switch {
	case err != nil || o.Key == "" || o.UserMetadata[keptKey] != "":
		return ufs.NoMarker, err
	case s3fs.Decode(o.UserMetadata) != nil:
		return ufs.AttributeMarker, nil
	}
	return ufs.PlainMarker, nil
}

// Unmark implements [ufs.HeaderKeeper].
func (u *UFS) Unmark(ctx context.Context, dir string) error {
	const op = "remove"
	dir, err := u.enterTarget(ctx, op, dir)
	if err != nil {
		return err
	}
	o, _, err := u.readMarker(ctx, dir)
	if err != nil || o.Key == "" || s3fs.Decode(o.UserMetadata) != nil {
		return err
	}
	return u.remove(ctx, op, dir+"/")
}

package object

import (
	"context"
	"maps"
	"net/http"
	"slices"
	"strings"
	"syscall"

	"goosefs/ufs"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/encrypt"
	"golang.org/x/sync/errgroup"
)

// wasKey is the metadata of an object that was moved: the versions it had before, the newest first, with a bar between two.
const (
	wasKey  = "Goosefs-Was"
	mostWas = 1000 // bytes of them
)

// was says whether an object has the bytes that it, or what it was copied from, had as version v.
func was(o minio.ObjectInfo, v ufs.Version) bool {
	return v != "" && slices.Contains(strings.Split(o.UserMetadata[wasKey], "|"), string(v))
}

// copyPart is how much of a large object the store copies in one request.
const copyPart = 1 << 30

// copy has the store copy the object of version o, and returns the copy's ETag, if it knows it. noted keeps in the copy's
// metadata which version it was.
func (u *UFS) copy(ctx context.Context, op, from, to string, o minio.ObjectInfo, noted bool) (etag string, err error) {
	large := o.Size > u.opt.MostCopy
	var options *minio.PutObjectOptions
	if noted || large {
		described, err := u.head(ctx, op, from)
		if err != nil {
			return "", err
		}
		options = new(u.sameDescription(described))
	}
	if !large {
		err = u.do(ctx, op, from, func(ctx context.Context, c *call) error {
			made, err := u.copyWhole(ctx, c, from, to, o, options)
			etag = made.ETag
			return err
		})
		return etag, err
	}
	return "", u.copyParts(ctx, op, from, to, o, *options, func(id string, parts []minio.CompletePart) error {
		_, err := u.complete(ctx, to, id, "", parts, true)
		return err
	})
}

// sourceHeader has what a request says of the object that it copies.
func (u *UFS) sourceHeader(o minio.ObjectInfo) http.Header {
	header := http.Header{}
	if o.ETag != "" {
		header.Set("X-Amz-Copy-Source-If-Match", `"`+o.ETag+`"`)
	}
	if key := u.ownKey(); key != nil {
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

// copyWhole is the one request that copies an object. Without options the copy is described as the object is.
func (u *UFS) copyWhole(ctx context.Context, c *call, from, to string, o minio.ObjectInfo, options *minio.PutObjectOptions) (minio.ObjectInfo, error) {
	header := u.sourceHeader(o)
	if u.opt.Encryption != nil {
		u.opt.Encryption.Marshal(header)
	}
	if class := u.classOfCopy(o); class != "" {
		header.Set("X-Amz-Storage-Class", class)
	}
	if options != nil {
		header.Set("X-Amz-Metadata-Directive", "REPLACE")
		maps.Copy(header, options.Header())
	}
	made, err := u.store.CopyObject(ctx, u.opt.Bucket, u.key(from), u.opt.Bucket, u.key(to), flatten(header), minio.CopySrcOptions{}, minio.PutObjectOptions{})
	if err == nil && made.ETag == "" {
		err = errHalfCopied()
	}
	return c.made(made.ETag, o.Size), err
}

// classOfCopy is the storage class that a copy gets: the mount's, or else the object's. A restored object leaves the archive.
func (u *UFS) classOfCopy(o minio.ObjectInfo) string {
	if class := storageClass(o); u.opt.Storage == "" && class != "STANDARD" && !archived(o) {
		return class
	}
	return u.opt.Storage
}

// copyParts copies an object that is too large for one request into an upload, which complete ends.
func (u *UFS) copyParts(ctx context.Context, op, from, to string, o minio.ObjectInfo, options minio.PutObjectOptions, complete func(id string, parts []minio.CompletePart) error) error {
	var id string
	err := u.do(ctx, op, from, func(ctx context.Context, _ *call) (err error) {
		id, err = u.store.NewMultipartUpload(ctx, u.opt.Bucket, u.key(to), options)
		return err
	})
	if err != nil {
		return err
	}
	flat := flatten(u.sourceHeader(o))
	length := min(u.opt.MostCopy, max(copyPart, o.Size/9999+1))
	parts := make([]minio.CompletePart, (o.Size+length-1)/length)
	group, inner := errgroup.WithContext(ctx)
	group.SetLimit(u.opt.Parallel)
	for i := range parts {
		group.Go(func() error {
			off := int64(i) * length
			return u.doLong(inner, op, from, func(ctx context.Context, _ *call) (err error) {
				parts[i], err = u.store.CopyObjectPart(ctx, u.opt.Bucket, u.key(from), u.opt.Bucket, u.key(to), id, i+1, off, min(length, o.Size-off), flat)
				if err == nil && parts[i].ETag == "" {
					err = errHalfCopied()
				}
				return err
			})
		})
	}
	err = group.Wait()
	if err == nil {
		err = complete(id, parts)
	}
	if err != nil {
		u.forget(context.WithoutCancel(ctx), to, id) // else Sweep does
	}
	return err
}

// errHalfCopied is an answer that began as a success and has an error in its body.
func errHalfCopied() error {
	return &ufs.Reason{Errno: syscall.EIO, Text: "the store began to copy and failed", Temporary: true}
}

// sameDescription are the options of an object that is described as another one, whose version it notes.
func (u *UFS) sameDescription(o minio.ObjectInfo) minio.PutObjectOptions {
	options := u.put("")
	options.StorageClass = u.classOfCopy(o)
	options.ContentType, options.ContentEncoding, options.Expires = o.ContentType, o.ContentEncoding, o.Expires
	options.CacheControl = o.Headers.Get("Cache-Control")
	options.ContentDisposition = o.Headers.Get("Content-Disposition")
	options.ContentLanguage = o.Headers.Get("Content-Language")
	options.UserMetadata = map[string]string{}
	for name, value := range o.UserMetadata {
		options.UserMetadata[name] = value
	}
	now := string(u.pinOf(o).version())
	for before := range strings.SplitSeq(options.UserMetadata[wasKey], "|") {
		if before != "" && len(now)+len(before) < mostWas && !slices.Contains(strings.Split(now, "|"), before) {
			now += "|" + before
		}
	}
	options.UserMetadata[wasKey] = now
	return options
}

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

// copy has the store copy an object, which a HEAD has described.
func (u *UFS) copy(ctx context.Context, op, from, to string, o minio.ObjectInfo) error {
	complete := func(id string, parts []minio.CompletePart) error {
		_, err := u.complete(ctx, to, id, "", parts, true)
		return err
	}
	return u.copyOrResend(ctx, op, from, to, o, func() error {
		if o.Size > u.opt.MostCopy {
			return u.copyParts(ctx, op, from, to, o, complete)
		}
		var made minio.ObjectInfo
		u.writes.wait(ctx, to)
		err := u.doLong(ctx, op, from, func(ctx context.Context, c *call) (err error) {
			made, err = u.copyWhole(ctx, c, from, to, o)
			return err
		})
		u.noteWrite(to, made.ETag, err)
		return err
	}, complete)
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

// copyWhole is the one request that copies an object.
func (u *UFS) copyWhole(ctx context.Context, c *call, from, to string, o minio.ObjectInfo) (minio.ObjectInfo, error) {
	header := u.sourceHeader(o)
	header.Set("X-Amz-Metadata-Directive", "REPLACE")
	maps.Copy(header, u.copyOf(o, to).Header())
	made, err := u.store.CopyObject(ctx, u.opt.Bucket, u.key(from), u.opt.Bucket, u.key(to), flatten(header), minio.CopySrcOptions{}, minio.PutObjectOptions{})
	if err == nil && made.ETag == "" {
		err = errHalfCopied()
	}
	return c.made(made.ETag, o.Size), err
}

// errHalfCopied is an answer that began as a success and has an error in its body.
func errHalfCopied() error {
	return &ufs.Reason{Errno: syscall.EIO, Text: "the store began to copy and failed", Temporary: true}
}

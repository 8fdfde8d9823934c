package object

import (
	"context"
	"crypto/md5"
	"encoding/base64"
	"hash/crc32"
	"maps"
	"net/http"

	"goosefs/ufs"

	"github.com/minio/minio-go/v7"
)

// The store checks each part of an upload against a checksum. Every store knows MD5, which takes more processor time than all the rest of
// an upload, on both sides. CRC32C takes almost none, so it is used where the store confirms that it knows it.

const algorithmHeader = "X-Amz-Checksum-Algorithm"

// beginUpload begins an upload in parts. crc says that they are checked by CRC32C.
func (u *UFS) beginUpload(ctx context.Context, name string, options minio.PutObjectOptions) (id string, crc bool, err error) {
	var last *call
	begin := func(options minio.PutObjectOptions) error {
		return u.do(ctx, "write", name, func(ctx context.Context, c *call) (err error) {
			last = c
			id, err = u.store.NewMultipartUpload(ctx, u.opt.Bucket, u.key(name), options)
			return err
		})
	}
	if u.opt.CRC32C && !u.onlyMD5.Load() {
		summed := options
		summed.UserMetadata = maps.Clone(options.UserMetadata)
		summed.UserMetadata[algorithmHeader] = minio.ChecksumCRC32C.String()
		switch err := begin(summed); {
		case err == nil && last.algorithm == minio.ChecksumCRC32C.String():
			return id, true, nil
		case err == nil: // the store may ignore the checksums, or insist on them
			_ = u.forget(ctx, name, id) // or Sweep does
		case last == nil || last.status != http.StatusBadRequest && last.status != http.StatusNotImplemented:
			return "", false, err
		}
	}
	if err = begin(options); err == nil {
		u.onlyMD5.Store(true)
	}
	return id, false, err
}

// beginOver is beginUpload for an upload that replaces a version, and so may copy ranges of it. An upload with CRC32C cannot be completed
// without the checksum of each part, and some stores give a copied part none, or that of the whole source (versitygw 1.8). The copy of one
// byte shows that, and MD5 is used then. The upload's first part takes the place of that byte.
func (u *UFS) beginOver(ctx context.Context, name string, options minio.PutObjectOptions, over ufs.Version) (id string, crc bool, err error) {
	old, ok := parsePin(over)
	if !ok || old.size < leastPart {
		return u.beginUpload(ctx, name, options)
	}
	if !u.unsummed.Load() {
		if id, crc, err = u.beginUpload(ctx, name, options); !crc {
			return id, false, err
		}
		var part minio.CompletePart
		err = u.do(ctx, "write", name, func(ctx context.Context, _ *call) (err error) {
			part, err = u.copySpan(ctx, span{from: &source{name: name}, n: 1}, name, id, 1)
			return err
		})
		if err != nil || isCRC32C(part.ChecksumCRC32C) { // a range that cannot be copied is read
			return id, true, nil
		}
		u.unsummed.Store(true)
		_ = u.forget(ctx, name, id) // or Sweep does
	}
	err = u.do(ctx, "write", name, func(ctx context.Context, _ *call) (err error) {
		id, err = u.store.NewMultipartUpload(ctx, u.opt.Bucket, u.key(name), options)
		return err
	})
	return id, false, err
}

// isCRC32C says whether a text has the form of the checksum of one part.
func isCRC32C(text string) bool {
	sum, err := base64.StdEncoding.DecodeString(text)
	return err == nil && len(sum) == crc32.Size
}

// partOptions has the checksum of a part. sum is what the store wants to hear again when the upload is completed; empty for MD5.
func (w *upload) partOptions(data []byte) (options minio.PutObjectPartOptions, sum string) {
	options = minio.PutObjectPartOptions{SSE: w.u.ownKey(), DisableContentSha256: true}
	if !w.crc {
		options.Md5Base64 = contentMD5(data)
		return options, ""
	}
	sum = minio.ChecksumCRC32C.EncodeToString(data)
	options.CustomHeader = http.Header{}
	options.CustomHeader.Set(minio.ChecksumCRC32C.Key(), sum)
	return options, sum
}

func contentMD5(data []byte) string {
	sum := md5.Sum(data)
	return base64.StdEncoding.EncodeToString(sum[:])
}

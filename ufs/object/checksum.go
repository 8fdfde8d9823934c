package object

import (
	"bytes"
	"context"
	"crypto/md5"
	"encoding/base64"
	"encoding/binary"
	"hash/crc32"
	"net/http"

	"goosefs/ufs"
	"goosefs/ufs/object/store"
)

// The store checks each part of an upload against a checksum. Every store knows MD5, which takes more processor time than all the rest of
// an upload, on both sides. CRC32C takes almost none, so it is used where the store confirms that it knows it.

// beginUpload begins an upload in parts. crc says that they are checked by CRC32C.
func (u *UFS) beginUpload(ctx context.Context, name string, options store.Properties) (id string, crc bool, err error) {
	status := 0 // of the last refusal
	begin := func(wantCRC bool) error {
		return u.do(ctx, "write", name, func(ctx context.Context) (err error) {
			id, crc, err = u.store.Begin(ctx, u.key(name), options, wantCRC)
			status = store.Details(err).Status
			return err
		})
	}
	if u.opt.CRC32C && !u.onlyMD5.Load() {
		switch err := begin(true); {
		case err == nil && crc:
			return id, true, nil
		case err == nil: // the store may ignore the checksums, or insist on them
			_ = u.forget(ctx, name, id) // or Sweep does
		case status != http.StatusBadRequest && status != http.StatusNotImplemented:
			return "", false, err
		}
	}
	if err = begin(false); err == nil {
		u.onlyMD5.Store(true)
	}
	return id, false, err
}

// beginOver is beginUpload for an upload that replaces a version, and so may copy ranges of it. An upload with CRC32C cannot be completed
// without the checksum of each part. Some stores give a copied part none, or that of the whole source (versitygw 1.8), and some refuse a
// copy that brings none (MinIO). The copy of one byte shows that, and MD5 is used then. The upload's first part takes the place of that byte.
func (u *UFS) beginOver(ctx context.Context, name string, options store.Properties, over ufs.Version) (id string, crc bool, err error) {
	old, ok := parsePin(over)
	if !ok || old.size < leastPart {
		return u.beginUpload(ctx, name, options)
	}
	if !u.unsummed.Load() {
		if id, crc, err = u.beginUpload(ctx, name, options); !crc {
			return id, false, err
		}
		if !u.copyLacksCRC(ctx, name, id) {
			return id, true, nil
		}
		u.unsummed.Store(true)
		_ = u.forget(ctx, name, id) // or Sweep does
	}
	err = u.do(ctx, "write", name, func(ctx context.Context) (err error) {
		id, _, err = u.store.Begin(ctx, u.key(name), options, false)
		return err
	})
	return id, false, err
}

// copyLacksCRC copies the first byte of an object into the upload that replaces it. It reports whether that fails for the checksum.
func (u *UFS) copyLacksCRC(ctx context.Context, name, id string) (lacks bool) {
	_ = u.do(ctx, "write", name, func(ctx context.Context) error { // a range that cannot be copied for another reason is read
		part, err := u.store.CopyPart(ctx, u.uploadOf(name, id), 1, store.Ref{Key: u.key(name)}, store.Range{Length: 1})
		lacks = err == nil && !isCRC32C(part.CRC32C) || store.Details(err).Status == http.StatusBadRequest
		return err
	})
	return lacks
}

// isCRC32C says whether a text has the form of the checksum of one part.
func isCRC32C(text string) bool {
	sum, err := base64.StdEncoding.DecodeString(text)
	return err == nil && len(sum) == crc32.Size
}

// withChecksum returns bytes with their CRC32C, or else their MD5.
func withChecksum(data []byte, crc bool) store.Payload {
	if !crc {
		return withMD5(data)
	}
	sum := binary.BigEndian.AppendUint32(nil, crc32.Checksum(data, crc32.MakeTable(crc32.Castagnoli)))
	return store.Payload{Data: bytes.NewReader(data), Size: int64(len(data)), CRC32C: base64.StdEncoding.EncodeToString(sum)}
}

func withMD5(data []byte) store.Payload {
	sum := md5.Sum(data)
	return store.Payload{Data: bytes.NewReader(data), Size: int64(len(data)), MD5: base64.StdEncoding.EncodeToString(sum[:])}
}

package object

import (
	"context"
	"fmt"
	"syscall"

	"goosefs/ufs/object/store"
	"goosefs/ufs/uploads"
)

var _ uploads.Bucket = (*UFS)(nil)

// sentPart is the receipt of one part. A file has thousands, so it is short.
type sentPart struct {
	Size int64  `json:"n"`
	ETag string `json:"e"`
	Sum  string `json:"c,omitempty"`
}

func (u *UFS) openHandle(upload string) (h handle, err error) {
	const op = "write"
	if err = u.decode(op, "", upload, &h); err == nil && (h.Upload == "" || h.Part <= 0) {
		err = u.failed(op, h.Name, syscall.ENOENT, "not an upload that takes parts")
	}
	return h, err
}

// LayoutOf implements [uploads.Bucket].
func (u *UFS) LayoutOf(upload string) (uploads.Layout, error) {
	h, err := u.openHandle(upload)
	layout := h.writtenParts()
	layout.Parallel = max(u.opt.Parallel, 0)
	if h.Length > 0 && !h.Equal {
		bounds := h.layout(0, u.opt.MostCopy)
		layout.Shortest, layout.LongestCopy = bounds.shortest, bounds.longest
	}
	return layout, err
}

// SendPart implements [uploads.Bucket].
func (u *UFS) SendPart(ctx context.Context, upload string, index int, size int64, read uploads.Read) (receipt string, err error) {
	h, err := u.openHandle(upload)
	if err != nil {
		return "", err
	}
	err = u.outbox.readAndSend(ctx, size, read, h.CRC, func(payload store.Payload) error {
		part, err := u.putPart(ctx, h.Name, h.Upload, index+1, payload)
		if err == nil {
			receipt = encode(sentPart{size, part.ETag, part.CRC32C})
		}
		return err
	})
	return receipt, err
}

// Join implements [uploads.Bucket].
func (u *UFS) Join(upload string, length int64, receipts []string) (string, error) {
	const op = "join"
	h, err := u.openHandle(upload)
	if err != nil {
		return "", err
	}
	all := note{Name: h.Name, Upload: h.Upload, Token: h.Token}
	var sizes partSizes
	for i, receipt := range receipts {
		var part sentPart
		if u.decode(op, h.Name, receipt, &part) != nil || h.Length == 0 && part.Size != h.writtenParts().SizeIn(length, i) {
			return "", u.failed(op, h.Name, syscall.ENOENT, fmt.Sprintf("the upload lacks part %d", i+1))
		}
		sizes.add(part.Size)
		all.Length, all.Parts = all.Length+part.Size, append(all.Parts, part.ETag)
		if h.CRC {
			all.Sums = append(all.Sums, part.Sum)
		}
	}
	if all.Length != length || len(receipts) > mostParts {
		return "", u.failed(op, h.Name, syscall.ENOENT, fmt.Sprintf("the upload has %d bytes in %d parts, and the file has %d", all.Length, len(receipts), length))
	}
	all.Uneven = sizes.uneven
	return encode(all), nil
}

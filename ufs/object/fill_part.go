package object

import (
	"bytes"
	"context"
	"crypto/md5"
	"encoding/base64"
	"hash"
	"hash/crc32"
	"os"
	"syscall"

	"goosefs/ufs"
	"goosefs/ufs/object/store"
)

const (
	mostGivenPart = 5 << 30  // bytes of a part whose length the writer chooses
	partInMemory  = 16 << 20 // a longer one waits in a temporary file
)

// FillPart implements [ufs.PartTaker].
func (u *UFS) FillPart(ctx context.Context, name, upload string, number int) (ufs.Filler, error) {
	const op = "fill"
	name, err := u.enterTarget(ctx, op, name)
	if err != nil {
		return nil, err
	}
	f := &partFiller{u: u, number: number, sum: md5.New()}
	if err := u.decode(op, name, upload, &f.upload); err != nil {
		return nil, err
	}
	if f.upload.Upload == "" || f.upload.Name != name || number < 1 || number > mostParts {
		return nil, u.failed(op, name, syscall.ENOENT, "not an upload that takes this part")
	}
	if f.upload.CRC {
		f.sum = crc32.New(crc32.MakeTable(crc32.Castagnoli))
	}
	return f, nil
}

// partFiller keeps a part until it is whole: its request begins with its length and checksum, and may have to be repeated. It is for
// one goroutine.
type partFiller struct {
	u      *UFS
	upload handle
	number int

	sum    hash.Hash
	size   int64
	memory []byte
	file   *os.File // without a name; it takes the place of memory
}

// Write implements io.Writer.
func (f *partFiller) Write(p []byte) (int, error) {
	if f.size += int64(len(p)); f.size > mostGivenPart {
		return 0, f.u.failed("write", f.upload.Name, syscall.EFBIG, "a part has at most 5 GiB")
	}
	f.sum.Write(p)
	if f.size <= partInMemory {
		f.memory = append(f.memory, p...)
	} else if err := f.spool(p); err != nil {
		return 0, f.u.failed("write", f.upload.Name, syscall.EIO, "cannot keep a part in TMPDIR: "+err.Error())
	}
	return len(p), nil
}

func (f *partFiller) spool(p []byte) (err error) {
	if f.file == nil {
		if f.file, err = os.CreateTemp("", "goosefs-part-"); err != nil {
			return err
		}
		if err := os.Remove(f.file.Name()); err != nil {
			return err
		}
		if _, err := f.file.Write(f.memory); err != nil {
			return err
		}
		f.memory = nil
	}
	_, err = f.file.Write(p)
	return err
}

// Finish implements [ufs.Filler].
func (f *partFiller) Finish(ctx context.Context) (string, error) {
	defer f.Abort()
	u, h := f.u, f.upload
	n := note{Name: h.Name, Upload: h.Upload, Token: h.Token, Length: f.size, Numbers: []int{f.number}}
	payload := store.Payload{Data: bytes.NewReader(f.memory), Size: f.size}
	if f.file != nil {
		payload.Data = f.file
	}
	if sum := base64.StdEncoding.EncodeToString(f.sum.Sum(nil)); h.CRC {
		payload.CRC32C, n.Sums = sum, []string{sum}
	} else {
		payload.MD5 = sum
	}
	part, err := u.putPart(ctx, h.Name, h.Upload, f.number, payload)
	if err != nil {
		return "", err
	}
	n.Parts = []string{part.ETag}
	return encode(n), nil
}

// Abort implements [ufs.Filler].
func (f *partFiller) Abort() {
	if f.memory = nil; f.file != nil {
		f.file.Close()
	}
}

// JoinParts implements [ufs.PartTaker].
func (u *UFS) JoinParts(name, upload string, receipts []string) (string, error) {
	const op = "join"
	var h handle
	if err := u.decode(op, name, upload, &h); err != nil {
		return "", err
	}
	all := note{Name: h.Name, Upload: h.Upload, Token: h.Token}
	for _, receipt := range receipts {
		var n note
		if err := u.decode(op, name, receipt, &n); err != nil {
			return "", err
		}
		if n.Upload != h.Upload || len(n.Numbers) != 1 {
			return "", u.failed(op, name, syscall.ENOENT, "not a part of the upload")
		}
		all.Length += n.Length
		all.Numbers, all.Parts, all.Sums = append(all.Numbers, n.Numbers...), append(all.Parts, n.Parts...), append(all.Sums, n.Sums...)
	}
	return encode(all), nil
}

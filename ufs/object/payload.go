package object

import (
	"bytes"
	"context"
	"crypto/md5"
	"encoding/base64"
	"encoding/binary"
	"hash"
	"hash/crc32"
	"io"
	"net/http"
	"sync"

	"goosefs/ufs/object/store"
	"goosefs/ufs/uploads"
)

// The store checks the bytes of each request against a checksum. Every store knows MD5, which takes more processor time than all the rest of
// an upload, on both sides. A CRC32C is joined from those that the cache has, so it is used where the store confirms that it knows it.

// checksums says which ones a payload has.
type checksums struct{ md5, crc bool }

func crcOrMD5(crc bool) checksums { return checksums{md5: !crc, crc: crc} }

// payloadOf returns a body with its checksums. It reads the body for those that are not known.
func (u *uploader) payloadOf(b uploads.Body, want checksums) (p store.Payload, err error) {
	p = store.Payload{Data: b.Data, Size: b.Size}
	if b.Started != nil {
		p.Data = startedReader{b.Data, sync.OnceFunc(b.Started)}
	}
	switch {
	case want.crc && b.CRC32C != nil:
		p.CRC32C = base64.StdEncoding.EncodeToString(binary.BigEndian.AppendUint32(nil, *b.CRC32C))
	case want.crc:
		p.CRC32C, err = sumOf(b, crc32.New(crc32.MakeTable(crc32.Castagnoli)))
	}
	switch {
	case !want.md5 || err != nil:
	case b.Size < md5LeastBody || u.opt.Transport != nil: // a store in memory may run in simulated time, which the library's global pool cannot
		p.MD5, err = sumOf(b, md5.New())
	default:
		p.MD5, err = u.md5.sum(b)
	}
	return p, err
}

func sumOf(b uploads.Body, h hash.Hash) (string, error) {
	_, err := io.Copy(h, io.NewSectionReader(b.Data, 0, b.Size))
	return base64.StdEncoding.EncodeToString(h.Sum(nil)), err
}

func withMD5(data []byte) store.Payload {
	sum := md5.Sum(data)
	return store.Payload{Data: bytes.NewReader(data), Size: int64(len(data)), MD5: base64.StdEncoding.EncodeToString(sum[:])}
}

// startedReader calls started before each read.
type startedReader struct {
	data    io.ReaderAt
	started func()
}

// ReadAt implements [io.ReaderAt].
func (r startedReader) ReadAt(p []byte, off int64) (int, error) {
	r.started()
	return r.data.ReadAt(p, off)
}

// putBody stores a body by one request. Requests have both checksums until an answer has shown whether the store checks a CRC32C.
func (u *uploader) putBody(ctx context.Context, r putRequest, body uploads.Body) (made store.Object, err error) {
	status := 0 // of the last refusal
	put := func(want checksums) error {
		payload, err := u.payloadOf(body, want)
		if err != nil {
			return err
		}
		return u.doLong(ctx, "put", r.Name, func(ctx context.Context) (err error) {
			made, err = u.store.Put(ctx, u.key(r.Name), payload, r.Properties, r.Condition)
			status = store.Details(err).Status
			return err
		})
	}
	if !u.opt.CRC32C || u.checksPuts.seen.Load() {
		err = put(crcOrMD5(u.opt.CRC32C && !u.checksPuts.lacked.Load()))
		return made, err
	}
	if err = put(checksums{md5: true, crc: true}); refusesChecksum(status) {
		err = put(checksums{md5: true})
	}
	if err == nil {
		u.checksPuts.learn(made.CheckedCRC)
	}
	return made, err
}

// refusesChecksum reports whether the status of an answer may mean that the store does not know a checksum.
func refusesChecksum(status int) bool {
	return status == http.StatusBadRequest || status == http.StatusNotImplemented
}

package pack

import (
	"io"
	"sync"
)

// Reader reads files from a pack that another process writes. It is safe for concurrent use.
type Reader struct {
	pack    io.ReaderAt
	header  Header
	buffers sync.Pool // of *[]byte
}

// NewReader reads the pack's header.
func NewReader(pack io.ReaderAt) (*Reader, error) {
	h, err := ReadHeader(pack)
	if err != nil {
		return nil, err
	}
	return &Reader{pack: pack, header: h}, nil
}

// By returns a reader of the same pack that reads it by other means.
func (r *Reader) By(pack io.ReaderAt) *Reader { return &Reader{pack: pack, header: r.header} }

// Read fills p with the bytes from off on of the file with an id and a length, whose record is expected at an offset. If it fails, p
// is untouched.
func (r *Reader) Read(at, id, length int64, p []byte, off int64) error {
	end := off + int64(len(p))
	if !Fits(length) || at < Page || off < 0 || off >= end || end > length {
		return ErrMismatch
	}
	from, to := off/Chunk*Chunk, min((end+Chunk-1)/Chunk*Chunk, length)
	buf := r.buffer(Size(to - from)) // whole pages can be read straight from the disk
	defer r.buffers.Put(buf)
	head, data := (*buf)[:DataOffset], (*buf)[DataOffset:][:to-from]
	var err error
	if from == 0 {
		err = readAtLeast(r.pack, *buf, at, DataOffset+len(data))
	} else if err = readFull(r.pack, head, at); err == nil {
		err = readFull(r.pack, data, at+DataOffset+from)
	}
	if err != nil {
		return err
	}
	record, ok := r.header.decode(head, at)
	if !ok || record.ID != id || record.Length != length {
		return ErrMismatch
	}
	for chunk := from; chunk < to; chunk += Chunk {
		if checksum(0, data[chunk-from:min(chunk+Chunk, to)-from]) != record.Sums[chunk/Chunk] {
			return ErrMismatch
		}
	}
	copy(p, data[off-from:])
	return nil
}

func (r *Reader) buffer(n int64) *[]byte {
	buf, _ := r.buffers.Get().(*[]byte)
	if buf == nil || int64(cap(*buf)) < n {
		b := make([]byte, n, (n/Chunk+1)*Chunk)
		return &b
	}
	*buf = (*buf)[:n]
	return buf
}

// Sparse is a file with holes.
type Sparse interface {
	io.ReaderAt
	// NextData is the first offset from off on that is not in a hole. If there is none, the error is [io.EOF].
	NextData(off int64) (int64, error)
}

// Scan calls found for each record of a pack of a size, in order. It checks their heads only, and skips all else.
func (h Header) Scan(pack Sparse, size int64, found func(at int64, r Record)) error {
	head := make([]byte, DataOffset)
	for at := int64(Page); at+Page <= size; {
		if err := readFull(pack, head, at); err != nil {
			return err
		}
		if r, ok := h.decode(head, at); ok && at+Size(r.Length) <= size {
			found(at, r)
			at += Size(r.Length)
			continue
		}
		next, err := pack.NextData(at + Page)
		if err == io.EOF {
			break
		} else if err != nil {
			return err
		}
		at = next / Page * Page
	}
	return nil
}

package pack

import (
	"io"
	"sync"
	"time"
)

// Reader reads files from a pack that another process writes. It is safe for concurrent use.
type Reader struct {
	pack    io.ReaderAt
	file    io.ReaderAt // the pack through the page cache
	disk    *SeekAhead
	header  Header
	buffers sync.Pool // of *[]byte
}

// NewReader reads the pack's header.
func NewReader(pack io.ReaderAt) (*Reader, error) {
	h, err := ReadHeader(pack)
	if err != nil {
		return nil, err
	}
	return h.Reader(pack, new(SeekAhead)), nil
}

// Reader returns a reader of the pack that has this header, and lies on a disk.
func (h Header) Reader(pack io.ReaderAt, disk *SeekAhead) *Reader {
	return &Reader{pack: pack, file: pack, disk: disk, header: h}
}

// By returns a reader of the same pack that reads it by other means.
func (r *Reader) By(pack io.ReaderAt) *Reader {
	return &Reader{pack: pack, file: r.file, disk: r.disk, header: r.header}
}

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
	r.disk.Before(r.file, 0, at)
	began := time.Now()
	var err error
	if from == 0 {
		err = readAtLeast(r.pack, *buf, at, DataOffset+len(data))
	} else if err = readFull(r.pack, head, at); err == nil {
		err = readFull(r.pack, data, at+DataOffset+from)
	}
	if err != nil {
		return err
	}
	r.disk.Took(len(data), time.Since(began))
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

// RecordAt reads the head of the record at an offset. It is ErrMismatch if none begins there and ends by end.
func (h Header) RecordAt(pack io.ReaderAt, at, end int64) (Record, error) {
	head := make([]byte, DataOffset)
	if err := readFull(pack, head, at); err != nil {
		return Record{}, err
	}
	r, ok := h.decode(head, at)
	if !ok || at+Size(r.Length) > end {
		return Record{}, ErrMismatch
	}
	return r, nil
}

// Intact reports whether b, which was read at an offset, begins with the whole record of a file.
func (h Header) Intact(b []byte, at, id, length int64) bool {
	if int64(len(b)) < DataOffset+length {
		return false
	}
	r, ok := h.decode(b, at)
	return ok && r.ID == id && r.Length == length && r.Sums == Sums(b[DataOffset:][:length])
}

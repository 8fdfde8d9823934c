package queue

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"

	"goosefs/fuse/salvage"
	"goosefs/internal/wire/history"

	"golang.org/x/sys/unix"
	"google.golang.org/protobuf/proto"
)

// A journal is a header, and records with consecutive sequences. It begins again behind the header whenever the queue is empty, so older
// records may follow its last one. The masters skip the changes that they have.
//
//	header   magic, id of the queue (8), length of the history's name (2), that name; at markAt the mark; padded to headerBytes
//	record   CRC-32 of the rest (4), length of the change (4), sequence that it cancels (8), acknowledged (1), the change
//
// The mark (package salvage) is the sequence of the newest change that has returned to its program. It reaches the disk with the next sync.
// Release 0.7 writes none, and ignores it.
//
// Its process holds a lock on it. No other one appends to it.
const (
	journalPrefix = "goosefs-queue-"
	magic         = "goosefs queue 1\n"
	markAt        = 2048
	headerBytes   = 4096
	recordHead    = 4 + 4 + 8 + 1
)

// record is a change in a journal. One without a kind only cancels another.
type record struct {
	change       *Change
	cancels      uint64
	acknowledged bool
}

// journal is the file of a queue. Its methods do nothing if it is nil. The queue's lock guards all but sync.
type journal struct {
	file    *os.File
	header  []byte
	history history.Name
	offset  int64
	buffer  []byte
	frozen  bool          // it is an earlier process's, and gets no more records
	written atomic.Uint64 // sequence of the last record

	syncing sync.Mutex
	synced  uint64
	failure error // of a sync: what the disk has is not known from then on
}

// openJournal makes the journal, unless the queue has one or needs none. It reports whether changes can be added.
func (q *Queue) openJournal(ctx context.Context) bool {
	if q.options.Dir == "" {
		return true
	}
	q.mu.Lock()
	j := q.journal
	q.mu.Unlock()
	if j != nil {
		return j.usable()
	}
	name, err := q.options.History(ctx)
	if err != nil {
		return false
	}
	q.opening.Lock()
	defer q.opening.Unlock()
	q.mu.Lock()
	made := q.journal != nil
	q.mu.Unlock()
	if made {
		return true
	}
	j, err = createJournal(q.options.Dir, q.id, name, q.options.Policy == Synced)
	if err != nil {
		q.options.Log.Warn("cannot make the queue of changes: each change is sent by itself", "dir", q.options.Dir, "err", err)
		return false
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.closing {
		j.close(true)
		return false
	}
	q.journal = j
	return true
}

// createJournal makes a journal. A durable one gets all its blocks now, so that a sync has to write nothing but the records.
func createJournal(dir string, id uint64, name history.Name, durable bool) (j *journal, err error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}
	file, err := os.OpenFile(filepath.Join(dir, fmt.Sprintf("%s%016x", journalPrefix, id)), os.O_CREATE|os.O_EXCL|os.O_RDWR, 0o600)
	if err != nil {
		return nil, err
	}
	header := binary.BigEndian.AppendUint16(binary.BigEndian.AppendUint64([]byte(magic), id), uint16(len(name)))
	header = append(header, name...)
	j = &journal{file: file, header: header, history: name, offset: headerBytes}
	if err = unix.Flock(int(file.Fd()), unix.LOCK_EX); err == nil {
		_, err = file.Write(slices.Concat(header, make([]byte, markAt-len(header)), salvage.Mark(header, 0)))
	}
	if err == nil && durable {
		err = allocate(file, markAt+salvage.MarkSize)
	}
	if err != nil {
		j.close(true)
		return nil, err
	}
	return j, nil
}

func allocate(file *os.File, from int64) error {
	zeros := make([]byte, headerBytes) // larger writes would make larger pages, which each sync would write whole
	for off := from; off < headerBytes+mostBytes; off += headerBytes - off%headerBytes {
		if _, err := file.WriteAt(zeros[off%headerBytes:], off); err != nil {
			return err
		}
	}
	dir := filepath.Dir(file.Name())
	return errors.Join(file.Sync(), syncDir(dir), syncDir(filepath.Dir(dir)))
}

func syncDir(dir string) error {
	d, err := os.Open(dir)
	if err != nil {
		return err
	}
	return errors.Join(d.Sync(), d.Close())
}

// append writes a record, and returns its size.
func (j *journal) append(r record) (size int, err error) {
	if j == nil {
		return recordHead + proto.Size(r.change), nil
	}
	b := binary.BigEndian.AppendUint64(append(j.buffer[:0], make([]byte, 8)...), r.cancels)
	if b = append(b, 0); r.acknowledged {
		b[recordHead-1] = 1
	}
	if b, err = (proto.MarshalOptions{}).MarshalAppend(b, r.change); err != nil {
		return 0, err
	}
	binary.BigEndian.PutUint32(b[4:], uint32(len(b)-recordHead))
	binary.BigEndian.PutUint32(b, crc32.ChecksumIEEE(b[4:]))
	if _, err := j.file.WriteAt(b, j.offset); err != nil {
		return 0, err
	}
	j.buffer, j.offset = b, j.offset+int64(len(b))
	j.written.Store(r.change.GetSequence())
	return len(b), nil
}

// promise moves the mark. If that fails, damage to the records since the last mark looks like a torn tail.
func (j *journal) promise(sequence uint64) {
	if j != nil {
		_, _ = j.file.WriteAt(salvage.Mark(j.header, sequence), markAt)
	}
}

// rewind is called when the masters have answered all records.
func (j *journal) rewind() {
	if j != nil {
		j.offset = headerBytes
	}
}

// sync returns when the disk has the records up to a sequence. Concurrent calls share one.
func (j *journal) sync(sequence uint64) error {
	if j == nil {
		return os.ErrClosed
	}
	j.syncing.Lock()
	defer j.syncing.Unlock()
	if j.synced >= sequence {
		return nil
	}
	if written := j.written.Load(); j.failure == nil {
		if j.failure = unix.Fdatasync(int(j.file.Fd())); j.failure == nil {
			j.synced = written
			j.promise(written)
		}
	}
	return j.failure
}

func (j *journal) usable() bool {
	j.syncing.Lock()
	defer j.syncing.Unlock()
	return j.failure == nil
}

func (j *journal) close(remove bool) {
	if j == nil {
		return
	}
	j.syncing.Lock()
	defer j.syncing.Unlock()
	if remove {
		os.Remove(j.file.Name()) // or the next process finds that the masters have all of it
	}
	j.file.Close()
	j.failure = os.ErrClosed
}

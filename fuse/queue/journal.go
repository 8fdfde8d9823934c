package queue

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"goosefs/fuse/salvage"
	"goosefs/internal/client"
	"goosefs/internal/host"
	"goosefs/internal/wire/clusterpb"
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
	return errors.Join(file.Sync(), host.SyncDir(dir), host.SyncDir(filepath.Dir(dir)))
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

var (
	errDamagedRecord = errors.New("the queue's journal is damaged: the changes at that place are lost, and earlier ones were applied; check the disk")
	errDamagedHeader = errors.New("the header of the queue's journal is damaged; check the disk")
)

// readJournal returns the changes in the journal of a queue, without those that were canceled, and without a torn tail.
//
// Promised changes that cannot be read become one entry with their last sequence, and all changes behind a damaged header are marked too.
// That is no loss yet: the masters may have them.
func readJournal(text []byte, id uint64) (name history.Name, changes []*entry) {
	name, promised, marked, intact := readHeader(text[:min(len(text), headerBytes)], id)
	records := salvage.Scan(text[min(len(text), headerBytes):], decodeRecord)
	if !marked {
		for r := range records {
			if r.acknowledged {
				promised = max(promised, r.change.GetSequence())
			}
		}
	}
	missing := func(last uint64) *entry {
		return &entry{Change: &Change{Sequence: last}, acknowledged: true, damage: errDamagedRecord}
	}
	var last uint64
	var end int
	alone := map[uint64]bool{} // the gaps of one record
	for r, at := range records {
		sequence := r.change.GetSequence()
		if follows := at.From == end && (last == 0 || sequence == last+1); !follows {
			if last >= promised {
				break
			}
			if sequence <= last || sequence > promised { // from before a rewind, or in a torn tail
				continue
			}
			if sequence > last+1 {
				changes, alone[sequence-1] = append(changes, missing(sequence-1)), sequence == last+2
			}
		}
		if last, end = sequence, at.To; r.cancels != 0 {
			changes = slices.DeleteFunc(changes, func(e *entry) bool { return e.GetSequence() == r.cancels && (e.damage == nil || alone[r.cancels]) })
		}
		if r.change.GetKind() != 0 {
			changes = append(changes, &entry{Change: r.change, acknowledged: r.acknowledged})
		}
	}
	if last < promised {
		changes = append(changes, missing(promised))
	}
	if !intact {
		if last == 0 && len(changes) == 0 { // nothing says what it had
			changes = append(changes, missing(math.MaxUint64))
		}
		for _, e := range changes {
			e.damage = errDamagedHeader
		}
	}
	return name, changes
}

// readHeader returns nothing of a header that is not intact.
func readHeader(b []byte, id uint64) (name history.Name, promised uint64, marked, intact bool) {
	const nameAt = len(magic) + 8 + 2
	if len(b) < nameAt || !bytes.HasPrefix(b, binary.BigEndian.AppendUint64([]byte(magic), id)) {
		return "", 0, false, false
	}
	end := nameAt + int(binary.BigEndian.Uint16(b[nameAt-2:]))
	if end == nameAt || end > min(len(b), markAt) || len(b) > end && len(b) < markAt+salvage.MarkSize {
		return "", 0, false, false
	}
	if promised, marked, intact = salvage.ReadMark(b[:end], b[min(len(b), markAt):min(len(b), markAt+salvage.MarkSize)]); intact {
		name = history.Name(b[nameAt:end])
	}
	return name, promised, marked, intact
}

// mostChange is more than any change takes. It keeps the search for the next record cheap.
const mostChange = 4 * client.MaxContent

// decodeRecord returns the record at the beginning of some bytes, and its size. That is 0 if there is none.
func decodeRecord(b []byte) (r record, size int) {
	if len(b) < recordHead {
		return r, 0
	}
	length := binary.BigEndian.Uint32(b[4:])
	if size = recordHead + int(length); length == 0 || length > mostChange || size > len(b) || b[8] != 0 || b[recordHead-1] > 1 ||
		crc32.ChecksumIEEE(b[4:size]) != binary.BigEndian.Uint32(b) {
		return r, 0
	}
	r = record{&Change{}, binary.BigEndian.Uint64(b[8:]), b[recordHead-1] != 0}
	if proto.Unmarshal(b[recordHead:size], r.change) != nil || r.change.GetSequence() == 0 {
		return r, 0
	}
	return r, size
}

var errOtherCluster = errors.New("it is of another cluster")

// Recover begins to send the changes that dead processes have left in the queue's folder. The barrier and all new changes wait for them.
// It is called before the queue is used.
func (q *Queue) Recover() {
	left, _ := os.ReadDir(q.options.Dir) // there may be none yet
	for _, e := range left {
		if !strings.HasPrefix(e.Name(), journalPrefix) { // it may be the mount point, which does not answer yet
			continue
		}
		at := filepath.Join(q.options.Dir, e.Name())
		if info, err := e.Info(); err != nil || int(info.Sys().(*syscall.Stat_t).Uid) != os.Geteuid() {
			continue
		}
		if err := q.recover(at); err != nil && !errors.Is(err, unix.EWOULDBLOCK) && !errors.Is(err, os.ErrNotExist) {
			q.options.Log.Warn("cannot read a queue of changes", "file", at, "err", err)
		}
	}
}

// recover takes over a journal that no process has locked.
func (q *Queue) recover(at string) error {
	file, err := os.OpenFile(at, os.O_RDWR|unix.O_NOFOLLOW, 0)
	if err != nil {
		return err
	}
	j := &journal{file: file}
	if err := unix.Flock(int(file.Fd()), unix.LOCK_EX|unix.LOCK_NB); err != nil {
		j.close(false)
		return err
	}
	info, err := os.Stat(at)
	if err != nil { // the holder of the lock before has finished it
		j.close(false)
		return err
	}
	id, err := strconv.ParseUint(strings.TrimPrefix(info.Name(), journalPrefix), 16, 64)
	if err != nil {
		j.close(false)
		return err
	}
	text := salvage.Read(file, min(info.Size(), headerBytes+2*mostBytes))
	if len(bytes.TrimLeft(text, "\x00")) == 0 { // it was never written, or is getting its header
		j.close(j.olderThan(time.Minute))
		return nil
	}
	o := q.options
	o.Subscribe = nil
	earlier := newQueue(nil, o, id)
	j.history, earlier.pending = readJournal(text, id)
	earlier.masters, earlier.losses, earlier.journal, earlier.history, earlier.closing = q.masters, q.losses, j, j.history, true
	for _, e := range earlier.pending {
		e.added, e.open, earlier.last = time.Now(), true, e.GetSequence()
	}
	j.frozen = true
	q.mu.Lock()
	q.earlier = append(q.earlier, earlier)
	q.mu.Unlock()
	earlier.mu.Lock()
	defer earlier.mu.Unlock()
	earlier.kickLocked()
	return nil
}

func (j *journal) olderThan(age time.Duration) bool {
	info, err := j.file.Stat()
	return err == nil && time.Since(info.ModTime()) > age
}

// checkHistory fails unless the masters are those of a recovered queue, if name is not empty.
func (q *Queue) checkHistory(name history.Name) error {
	if name == "" {
		return nil
	}
	now, err := q.options.History(q.ctx)
	switch {
	case errors.Is(err, history.ErrEnded): // that of this mount, whose next view looks again
		return errOtherCluster
	case err != nil:
		return err
	case now.Cluster() != name.Cluster():
		return errOtherCluster
	case !now.Matches(name):
		return history.ErrEnded
	}
	return nil
}

// awaitEarlier returns when the recovered queues have ended.
func (q *Queue) awaitEarlier(ctx context.Context) error {
	q.mu.Lock()
	all := q.earlier
	q.mu.Unlock()
	if len(all) == 0 {
		return nil
	}
	for _, earlier := range all {
		if err := earlier.awaitEnd(ctx); err != nil {
			return err
		}
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	q.earlier = slices.DeleteFunc(slices.Clone(q.earlier), func(e *Queue) bool { return slices.Contains(all, e) })
	return nil
}

func (q *Queue) awaitEnd(ctx context.Context) error {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.untilLocked(ctx, func() bool { return len(q.pending)+len(q.trees) == 0 && q.history == "" })
}

// Replay sends what dead processes have left in a folder, and returns when the masters have answered all of it.
func Replay(ctx context.Context, fs *client.FS, o Options) error {
	q := newQueue(fs, o, 0)
	q.masters = clusterpb.NewQueuesClient(fs.Bind(history.NewBinding("")).OrderBehind(nil))
	q.Recover()
	return q.Close(ctx)
}

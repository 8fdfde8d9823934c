package metastore

import (
	"encoding/binary"
	"errors"
	"io/fs"
	"maps"
	"math"
	"strings"
	"syscall"
	"time"

	"goosefs/metastore/metapb"

	"go.etcd.io/bbolt"
)

// OpWindow is how long the result of an operation is remembered, in command
// time.
const OpWindow = 10 * time.Minute

// forgetLimit bounds what one command forgets. A command adds one operation at
// most, so any number above one keeps up.
const forgetLimit = 16

// recall returns the first result of the command's operation, if it is known.
func (x *opIndex) recall(t *records, h *Header, c command) (result *Result, err error, known bool) {
	id := h.OpID
	if id == (OpID{}) {
		return nil, nil, false
	}
	ms, found := x.find(id)
	if !found || expired(h, ms) {
		return nil, nil, false
	}
	raw := t.get(opKey(ms, id))
	if raw == nil {
		panic(&Damage{What: "an operation without record"})
	}
	var r metapb.OpRecord
	unmarshal(raw, &r)
	switch {
	case r.Kind != c.name():
		return nil, errorf(c.name(), "", syscall.EINVAL, "Operation id %x was used for %s.", id, r.Kind), true
	case r.Error != nil:
		return nil, errorOf(r.Error), true
	}
	return resultOf(r.Result), nil, true
}

// remember keeps a command's result, and forgets some that are too old.
func (x *opIndex) remember(t *records, h *Header, c command, result *Result, err error) {
	x.forgetExpired(t, h)
	id := h.OpID
	if id == (OpID{}) {
		return
	}
	var record []byte
	if err != nil {
		record = marshal(&metapb.OpRecord{Kind: c.name(), Error: errorRecord(err)})
	} else {
		record = encodeOp(c.name(), result)
	}
	// An expired record of the same id may still be here, behind others.
	if ms, found := x.find(id); found {
		x.forget(t, ms, id)
	}
	t.add(opKey(h.Time, id), record)
	x.add(h.Time, id)
}

// forgetExpired forgets the oldest operations that have expired. It begins where the
// oldest may be: before that lie marks of those that were forgotten since the
// last flush, tens of thousands when much is done.
func (x *opIndex) forgetExpired(t *records, h *Header) {
	if !expired(h, x.oldest) {
		return
	}
	left := forgetLimit
	for key := range t.scan(string(rune(ops)), opsFrom(x.oldest)) {
		ms, id := splitOpKey(key)
		if left == 0 || !expired(h, ms) {
			x.oldest = ms
			return
		}
		left--
		x.forget(t, ms, id)
	}
	x.oldest = math.MaxInt64
}

func (x *opIndex) forget(t *records, ms int64, id OpID) {
	t.put(opKey(ms, id), nil)
	x.remove(ms, id)
}

func expired(h *Header, ms int64) bool {
	return h.Time-ms > OpWindow.Milliseconds()
}

func resultRecord(r *Result) *metapb.ResultRecord {
	record := &metapb.ResultRecord{Path: r.Path, Changed: r.Changed, Unreaped: r.Unreaped, Job: r.Job, Reserved: r.Reserved}
	if r.Inode.ID != 0 {
		record.ParentId, record.Name = r.Inode.ParentID, r.Inode.Name
		record.Inode = inodeRecord(&r.Inode)
	}
	if r.Mount.ID != 0 {
		record.Mount = mountRecord(r.Mount)
	}
	var before int64
	for _, id := range r.Removed {
		record.Removed = append(record.Removed, containerOf(id)-before)
		before = containerOf(id)
	}
	return record
}

func resultOf(record *metapb.ResultRecord) *Result {
	r := &Result{Path: record.Path, Changed: record.Changed, Unreaped: record.Unreaped, Job: record.Job, Reserved: record.Reserved}
	if record.Inode != nil {
		r.Inode = *inodeOf(record.ParentId, record.Name, record.Inode)
	}
	if record.Mount != nil {
		r.Mount = mountOf(record.Mount)
	}
	var container int64
	for _, more := range record.Removed {
		container += more
		r.Removed = append(r.Removed, idOf(container))
	}
	return r
}

func errorRecord(err error) *metapb.ErrorRecord {
	r := &metapb.ErrorRecord{Text: err.Error(), Errno: int32(syscall.EIO)}
	if at, ok := errors.AsType[*fs.PathError](err); ok {
		r.Op, r.Path = at.Op, at.Path
	}
	if errno, ok := errors.AsType[syscall.Errno](err); ok {
		r.Errno = int32(errno)
	}
	return r
}

func errorOf(r *metapb.ErrorRecord) *Error {
	return &Error{
		Text: r.Text,
		Err:  &fs.PathError{Op: r.Op, Path: r.Path, Err: syscall.Errno(r.Errno)},
	}
}

// opIndex knows the time of each remembered operation, by its id: records are
// kept by time, so that they are written and forgotten in one place of the
// database. It says what the records say, and is not a record itself.
type opIndex struct {
	// periods are maps for operations of one opPeriod each, so that memory is
	// given back when they are forgotten. There are five in use, or six.
	periods map[int64]map[OpID]int64
	// oldest is no later than the oldest record.
	oldest int64
}

const opPeriod = int64(OpWindow / 5 / time.Millisecond)

func newOpIndex() opIndex {
	return opIndex{periods: make(map[int64]map[OpID]int64), oldest: math.MaxInt64}
}

func (x *opIndex) find(id OpID) (ms int64, found bool) {
	for _, p := range x.periods {
		if ms, found = p[id]; found {
			return ms, true
		}
	}
	return 0, false
}

func (x *opIndex) add(ms int64, id OpID) {
	p := x.periods[ms/opPeriod]
	if p == nil {
		p = make(map[OpID]int64)
		x.periods[ms/opPeriod] = p
	}
	p[id] = ms
	x.oldest = min(x.oldest, ms)
}

// newest is the time of the last one; long ago if there is none.
func (x *opIndex) newest() int64 {
	newest := int64(math.MinInt64 / 2)
	for _, p := range x.periods {
		for _, ms := range p {
			newest = max(newest, ms)
		}
	}
	return newest
}

func (x *opIndex) remove(ms int64, id OpID) {
	p := x.periods[ms/opPeriod]
	delete(p, id)
	if len(p) == 0 {
		delete(x.periods, ms/opPeriod)
	}
}

// Operation returns the time, in ms since 1970, of the command that an operation
// was applied by. found is false if it never was, or is forgotten.
func (s *Store) Operation(id OpID) (ms int64, found bool) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.ops.find(id)
}

func (x *opIndex) clone() opIndex {
	c := opIndex{periods: make(map[int64]map[OpID]int64), oldest: x.oldest}
	for i, p := range x.periods {
		c.periods[i] = maps.Clone(p)
	}
	return c
}

// readOps makes the index of the operations in the database.
func readOps(tx *bbolt.Tx) opIndex {
	x := newOpIndex()
	cursor := tx.Bucket(ops.bucket()).Cursor()
	for k, _ := cursor.First(); k != nil; k, _ = cursor.Next() {
		x.add(opOfBucketKey(k))
	}
	return x
}

// RecentKey is a name that a request has changed in a UFS whose listings lag. The store remembers it for a while, because the next leader
// must not take a listing as proof of it either.
type RecentKey struct {
	Mount int64
	Name  string // that of a directory ends in a slash
}

// recentFor is how long a [RecentKey] is remembered. Commands are applied by it, so it must not change.
const recentFor = 5 * time.Minute

func recentKey(ms int64, k RecentKey) string {
	return numberKey(recent, uint64(ms), string(binary.BigEndian.AppendUint64(nil, uint64(k.Mount)))+k.Name)
}

// rememberKeys adds keys, and forgets more old ones than that.
func (t *tree) rememberKeys(keys []RecentKey) {
	if len(keys) == 0 {
		return
	}
	var old []string
	for key := range t.scan(string(rune(recent)), string(rune(recent))) {
		if at, _ := splitNumber(key); int64(at) >= t.header.Time-recentFor.Milliseconds() || len(old) == len(keys)+loadPage {
			break
		}
		old = append(old, key)
	}
	for _, key := range old {
		t.put(key, nil)
	}
	for _, k := range keys {
		t.put(recentKey(t.header.Time, k), []byte{1})
	}
}

// RecentKeys returns the names that were changed in the UFS of a mount shortly before now.
func (s *Store) RecentKeys(mount int64, now time.Time) (names []string, err error) {
	_, ofMount := splitNumber(recentKey(0, RecentKey{Mount: mount}))
	err = s.read(func(t *tree) error {
		for key := range t.scan(string(rune(recent)), recentKey(now.Add(-recentFor).UnixMilli(), RecentKey{})) {
			if _, rest := splitNumber(key); strings.HasPrefix(rest, ofMount) {
				names = append(names, rest[len(ofMount):])
			}
		}
		return nil
	})
	return names, err
}

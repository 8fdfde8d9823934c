package metastore

import (
	"syscall"

	"goosefs/metastore/metapb"
)

// ReserveIDs reserves ids for files that are to be published ([PublishFile]): their
// blocks are written before the namespace knows them. The Result has the first of
// [ReservedIDs] ids; each next one is one container further. It removes, as if they were files, those that were reserved long ago and
// never used.
type ReserveIDs struct{ Header }

const (
	// ReservedIDs is how many ids one command reserves: a group.
	ReservedIDs = 1 << groupShift
	groupShift  = 10

	// reservedFor is for how long, in ms of command time. Whoever needs one later
	// has to write his blocks again.
	reservedFor = 24 * 60 * 60 * 1000

	forgetGroups = 2 // that one command forgets: it makes room for more than it takes
)

// Encode is the command as the log holds it.
func (c ReserveIDs) Encode() []byte { return encode(c) }

func (c ReserveIDs) name() string { return "reserve" }

func (c ReserveIDs) fill(m *metapb.Command) {
	m.Body = &metapb.Command_ReserveIds{ReserveIds: &metapb.ReserveIDs{}}
}

func (c ReserveIDs) apply(t *tree) (*Result, error) {
	result := &Result{Changed: t.forgetReserved()}
	next := &t.s.mu.state.nextContainer
	group := (*next + ReservedIDs - 1) >> groupShift
	*next = (group + 1) << groupShift
	t.setReserved(group, &metapb.ReservedRecord{Time: t.header.Time, Used: make([]byte, ReservedIDs/8)})
	result.Reserved = idOf(group << groupShift)
	return result, nil
}

// RetireID ends the reservation of an id whose bytes are not to be published. So a worker that is away drops them when it returns. It does
// nothing to any other id.
type RetireID struct {
	Header
	ID int64
}

// Encode is the command as the log holds it.
func (c RetireID) Encode() []byte { return encode(c) }

func (c RetireID) name() string { return "retire" }

func (c RetireID) fill(m *metapb.Command) {
	m.Body = &metapb.Command_RetireId{RetireId: &metapb.RetireID{Id: c.ID}}
}

func (c RetireID) apply(t *tree) (*Result, error) {
	if t.isReserved(c.ID) {
		t.useReserved(c.ID)
		t.reaped = append(t.reaped, c.ID)
	}
	return &Result{}, nil
}

// NextReserved is the id that comes after a reserved one.
func NextReserved(id int64) int64 { return id + 1<<containerShift }

// Reserved says whether a file with the id can still be published.
func (s *Store) Reserved(id int64) (reserved bool) {
	_ = s.read(func(t *tree) error { // of a closed store nothing is reserved
		reserved = t.isReserved(id)
		return nil
	})
	return reserved
}

func (t *tree) reservedGroup(group int64) *metapb.ReservedRecord {
	raw := t.get(reservedKey(group))
	if raw == nil {
		return nil
	}
	var r metapb.ReservedRecord
	unmarshal(raw, &r)
	return &r
}

func (t *tree) setReserved(group int64, r *metapb.ReservedRecord) {
	t.put(reservedKey(group), marshal(r))
}

func (t *tree) isReserved(id int64) bool {
	container := containerOf(id)
	r := t.reservedGroup(container >> groupShift)
	bit := container % ReservedIDs
	return id == idOf(container) && r != nil && r.Used[bit/8]&(1<<(bit%8)) == 0
}

// useReserved notes that the id is taken. It must be reserved.
func (t *tree) useReserved(id int64) {
	container := containerOf(id)
	r := t.reservedGroup(container >> groupShift)
	bit := container % ReservedIDs
	r.Used[bit/8] |= 1 << (bit % 8)
	t.setReserved(container>>groupShift, r)
}

// forgetReserved forgets the oldest groups that have expired, and says how many.
func (t *tree) forgetReserved() (forgotten int64) {
	for key, raw := range t.scan(string(rune(reserved)), string(rune(reserved))) {
		var r metapb.ReservedRecord
		unmarshal(raw, &r)
		if forgotten == forgetGroups || t.header.Time-r.Time <= reservedFor {
			break
		}
		t.put(key, nil)
		forgotten++
		group, _ := splitNumber(key)
		for i := range int64(ReservedIDs) {
			if r.Used[i/8]&(1<<(i%8)) == 0 {
				t.reaped = append(t.reaped, idOf(int64(group)<<groupShift+i)) // whoever wrote under it is gone
			}
		}
	}
	return forgotten
}

func errNotReserved(op, path string, id int64) *Error {
	return errorf(op, path, syscall.EAGAIN, "File id %d is not reserved for a new version of %s: write it again", id, path)
}

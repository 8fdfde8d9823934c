package names

import (
	"encoding/binary"
	"time"

	"goosefs/internal/client"
	"goosefs/ufs"
)

// directory has the records of one directory. The value of a record is its state, then its date unless it is unknown, then its attributes
// if it is present.
type directory struct {
	Dir
	level   Level
	date    Date // of its listing. The dates of records count from it
	records sortedRecords
	codec   codec
	misses  int
	special bool // it has had an entry whose changes only the masters can judge
}

func newDirectory(in Dir, date Date) *directory { return &directory{Dir: in, date: date} }

func (d *directory) size() int64 { return int64(len(d.Path)) + d.records.size() + d.codec.size() }

func (d *directory) find(name string) Record {
	value, ok := d.records.find(name)
	if ok {
		return d.decode(name, value)
	}
	lacking := [...]State{Partial: Unknown, Listed: Unlisted, Complete: Absent, Exclusive: Absent}
	return Record{Entry{client.Info{Name: name}, d.date}, lacking[d.level]}
}

// next moves a cursor past the next names that may exist, and returns them.
func (d *directory) next(cursor *ufs.Cursor, most int) (records []Record) {
	take := func(name string, value []byte) {
		if State(value[0]&^ownDate) != Missed && cursor.Admit(name) {
			records = append(records, d.decode(name, value))
		}
	}
	records = make([]Record, 0, min(most, d.records.count))
	for _, name := range cursor.Late() {
		if value, ok := d.records.find(name); ok {
			take(name, value)
		}
	}
	for name, value := range d.records.after(cursor.Highest()) {
		if len(records) >= most {
			break
		}
		take(string(name), value)
	}
	return records
}

// forget makes a name unknown.
func (d *directory) forget(name string) {
	if d.level == Partial {
		d.records.remove(name)
	} else {
		d.records.set(name, []byte{byte(Unknown)})
	}
}

// found takes the answer to a lookup. The entries of a partial directory are kept by node only.
func (d *directory) found(name string, e Entry) {
	if d.level == Partial || e.Info.Name != name || !d.describe(e) {
		d.forget(name)
	}
}

// missed takes the answer to a lookup, and returns the misses so far. It returns 0 for a name that had changed: no listing saves that lookup.
func (d *directory) missed(name string, date Date) int {
	if value, ok := d.records.find(name); ok && d.level >= Complete && State(value[0]&^ownDate) != Missed {
		d.records.remove(name)
		return 0
	}
	d.records.set(name, d.appendHead(nil, Missed, date))
	d.misses++
	return d.misses
}

// describe makes a name present. It reports whether the entry can be kept.
func (d *directory) describe(e Entry) bool {
	if !encodable(d.Path, e.Info) {
		return false
	}
	d.special = d.special || e.Info.FollowedLink != "" || e.Info.Xattr[archivedXattr] != nil || len(e.Info.ACL) > 0
	var buffer [128]byte
	d.records.set(e.Info.Name, d.codec.append(d.appendHead(buffer[:0], Present, e.Date), e.Info))
	return true
}

// archivedXattr marks a file that its source may refuse to rename.
const archivedXattr = "goosefs.archived"

// ownDate is set in the state of a record that is not from the listing.
const ownDate = 0x80

func (d *directory) appendHead(b []byte, state State, date Date) []byte {
	if date == d.date {
		return append(b, byte(state))
	}
	b = binary.AppendVarint(append(b, byte(state)|ownDate), int64(date.Asked-d.date.Asked))
	return binary.AppendVarint(b, int64(date.Learned.Sub(d.date.Learned)))
}

func (d *directory) decode(name string, value []byte) Record {
	r, rest := Record{Entry{client.Info{Name: name}, d.date}, State(value[0] &^ ownDate)}, decoder(value[1:])
	if value[0]&ownDate != 0 {
		r.Asked += Moment(rest.signed())
		r.Learned = r.Learned.Add(time.Duration(rest.signed()))
	}
	if r.State == Present {
		r.Info = d.codec.decode(rest)
		r.Info.Path, r.Info.Name = Child(d.Path, name), name
	}
	return r
}

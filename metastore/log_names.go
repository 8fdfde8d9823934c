package metastore

import "slices"

// location is where a UFS has what the namespace has under a name.
type location struct {
	name         string
	pending      bool   // a record is about the name itself, or nothing is stored
	unstored     bool   // the UFS has nothing yet that belongs there
	changesBelow bool   // records are about names below it
	moving       uint64 // a claimed record that changes its name or version in one step, and may have done so
}

// locate undoes the pending moves of a name, the newest first.
func (m *mountLog) locate(name string) location { return m.locateBefore(name, newest) }

// locateBefore is locate for a name as a record has it.
func (m *mountLog) locateBefore(name string, before uint64) location {
	at := location{name: name}
	for !m.empty() {
		at.changesBelow = at.changesBelow || len(m.below[at.name].before(before)) > 0
		r, where := m.lastDeciding(&at, before)
		switch {
		case r == nil || r.Kind == Move && r.Name == where && r.Copied:
			return at
		case r.Kind != Move || r.Name != where:
			at.pending, at.unstored = true, true
			return at
		}
		at.name, before = r.From+at.name[len(where):], r.Seq
	}
	return at
}

// lastDeciding finds the latest record before a number that decides what is at a name, and the name or directory by which it does. It
// notes what the records on the way say.
func (m *mountLog) lastDeciding(at *location, before uint64) (last *Record, where string) {
	for name := at.name; name != ""; name = parentName(name) {
		for _, seq := range slices.Backward(m.at[name].before(before)) {
			r := m.records[seq]
			if last != nil && seq < last.Seq {
				break
			}
			own := name == at.name
			at.pending = at.pending || own
			if r.Claimed() && (r.Kind == Move && !r.Copies || r.Kind == Attributes && own) {
				at.moving = seq
			}
			if r.Held == "" && r.Kind != Attributes && r.Kind != Look {
				last, where = r, name
				break
			}
		}
	}
	return last, where
}

// nameNow is what a name of a record is called after the later moves of directories above it.
func (m *mountLog) nameNow(name string, after uint64) string {
	for m.dirMoves > 0 {
		var next *Record
		for dir := parentName(name); dir != ""; dir = parentName(dir) {
			for _, seq := range m.at[dir].after(after) {
				if r := m.records[seq]; r.Kind == Move && r.From == dir && r.Held == "" && !r.Copied && (next == nil || seq < next.Seq) {
					next = r
					break
				}
			}
		}
		if next == nil {
			break
		}
		name, after = next.Name+name[len(next.From):], next.Seq
	}
	return name
}

// pathNow is the path in the namespace of a name of a record.
func (t *tree) pathNow(r *Record, name string) string {
	return join(t.s.mu.mounts.byID(r.Mount).Path, t.log().of(r.Mount).nameNow(name, r.Seq))
}

func (t mountTable) byID(id int64) Mount {
	for _, m := range t {
		if m.ID == id {
			return m
		}
	}
	return Mount{}
}

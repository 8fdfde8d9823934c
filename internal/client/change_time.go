package client

import "time"

// A mount shows the times of its own changes without asking the masters. These methods give what metastore/change_time.go will store.

// StatusTime is st_ctime.
func (i Info) StatusTime() time.Time {
	if i.Changed.IsZero() {
		return i.Modified
	}
	return i.Changed
}

// Stamp notes a change of name or attributes. Within one millisecond, Changed does not go back.
func (i *Info) Stamp(when time.Time) {
	if ms := when.UnixMilli(); i.Changed.UnixMilli() != ms {
		i.Changed = time.UnixMilli(ms)
	}
}

// StampNames notes that names have come or gone in a directory.
func (i *Info) StampNames(when time.Time) {
	i.Modified = time.UnixMilli(when.UnixMilli())
	i.Stamp(when)
}

// StampBytes notes bytes that were written at a time, and are yet to be published. They will be later than any change of attributes,
// whose times are whole milliseconds. Repeating it has no effect.
func (i *Info) StampBytes(written time.Time) {
	if i.Changed.Nanosecond()%int(time.Millisecond) == 0 {
		i.Changed = i.Changed.Add(time.Nanosecond)
	}
	if written.After(i.Changed) {
		i.Changed = written.Round(0)
	}
}

// statusTimeOf is a time as requests have it.
func statusTimeOf(t time.Time) int64 {
	if t.IsZero() {
		return 0
	}
	return t.UnixNano()
}

package metastore

import (
	"path"
	"testing"
)

// timed is a store whose source had the directory /d at time 100, with the file f from time 50.
type timed struct{ mirrored }

func newTimed(t *testing.T, format int) timed {
	m := timed{newMirrored(t)}
	m.must(RaiseFormat{Format: format})
	m.must(LoadEntries{Header: Header{Time: 100}, Dir: "/", DirID: RootID, Entries: []Entry{{Name: "d", Dir: true}}})
	m.load(LoadEntries{Entries: []Entry{{Name: "f", Version: "1", ModTime: 50}}}, 200)
	return m
}

func (m timed) load(c LoadEntries, at int64) {
	c.Time, c.Dir, c.DirID = at, "/d", m.at("/d").ID
	m.must(c)
}

func TestDirectoryTimesFollowTheSource(t *testing.T) {
	file := func(name string, modified int64) LoadEntries {
		return LoadEntries{Entries: []Entry{{Name: name, Version: "2", ModTime: modified}}}
	}
	for name, c := range map[string]struct {
		listed bool
		change func(timed)
		want   int64
	}{
		"nothing new":              {true, func(m timed) { m.load(LoadEntries{Final: true}, 400) }, 100},
		"another version":          {true, func(m timed) { m.load(file("f", 350), 400) }, 100},
		"a name with an old time":  {true, func(m timed) { m.load(file("g", 10), 400) }, 400},
		"two pages of one listing": {true, func(m timed) { m.load(file("g", 10), 400); m.load(file("h", 10), 400) }, 401},
		"a removal":                {false, func(m timed) { m.load(LoadEntries{Gone: []Gone{{"f", m.at("/d/f").ID}}}, 400) }, 400},
		"an unread name":           {false, func(m timed) { m.load(file("g", 90), 400) }, 100},
		"an unread future name":    {false, func(m timed) { m.load(file("g", 900), 400) }, 100},
		"a name since first sight": {false, func(m timed) { m.load(file("g", 150), 400) }, 400},
		"the leader's word":        {false, func(m timed) { m.load(LoadEntries{OtherNames: true}, 400) }, 400},
		"a forgotten name": {true, func(m timed) {
			m.must(Forget{Dir: m.at("/d").ID, IDs: []int64{m.at("/d/f").ID}})
			m.load(file("f", 250), 400)
		}, 100},
	} {
		for format, want := range map[int]int64{timesFormat - 1: 100, timesFormat: c.want} {
			m := newTimed(t, format)
			m.load(LoadEntries{Final: c.listed}, 300)
			c.change(m)
			if d := m.at("/d"); d.ModTime != want || d.lastChange() != want {
				t.Errorf("%s, in format %d: the times are %d and %d, want %d", name, format, d.ModTime, d.lastChange(), want)
			}
		}
	}
}

func TestOldMarkerLeavesTheTimeOfADirectory(t *testing.T) {
	m := newTimed(t, timesFormat)
	marker := func(what, p string, written, want int64) {
		t.Helper()
		e := Entry{Name: path.Base(p), Dir: true, ModTime: written, Described: written, Attributes: &EntryAttributes{ModTime: new(int64(7))}}
		m.must(LoadEntries{Header: Header{Time: 900}, Dir: path.Dir(p), DirID: m.at(p).ParentID, Entries: []Entry{e}})
		if got := m.at(p).ModTime; got != want {
			t.Errorf("%s gives %s the time %d, want %d", what, p, got, want)
		}
	}
	m.load(LoadEntries{Entries: []Entry{{Name: "s", Dir: true}}}, 210)
	m.must(CreateDirectory{Header: Header{Time: 300}, Path: "/d/new"})
	m.must(CreateDirectory{Header: Header{Time: 300}, Path: "/d/s/new"})
	marker("a marker from before the last change", "/d", 80, 300)
	m.must(Rename{Header: Header{Time: 400}, Src: "/d", Dst: "/e"})
	for _, p := range []string{"/e/s", "/e"} {
		marker("its copy", p, 410, 300)
		marker("a later marker", p, 500, 7)
	}
}

func TestStatusTime(t *testing.T) {
	const ms = nanosPerMilli
	m := newTimed(t, timesFormat)
	want := func(what, p string, want int64) {
		t.Helper()
		if got := m.at(p).StatusTime; got != want {
			t.Errorf("%s: %d, want %d", what, got, want)
		}
	}
	publish := func(at, shown int64) {
		m.must(PublishFile{Header: Header{Time: at}, Path: "/d/f", Replaces: m.at("/d/f").ID, ModTime: 5000, StatusTime: shown})
	}
	want("a listed file has its time of modification", "/d/f", 0)
	future := Entry{Name: "g", Version: "1", ModTime: 5000}
	m.load(LoadEntries{Entries: []Entry{future}}, 210)
	m.load(LoadEntries{Entries: []Entry{future}}, 220)
	want("a file from the future is listed twice", "/d/g", 210*ms)
	future.Version = "2"
	m.load(LoadEntries{Entries: []Entry{future}}, 230)
	want("it is changed in the source", "/d/g", 230*ms)

	publish(400, 300*ms+7)
	want("bytes bring their time", "/d/f", 300*ms+7)
	m.must(SetAttribute{Header: Header{Time: 300}, Path: "/d/f", Mode: new(uint32(0o600))})
	want("a change in the same millisecond", "/d/f", 300*ms+7)
	publish(410, 100*ms)
	want("the mount's clock is behind", "/d/f", 300*ms+8)
	publish(420, 0)
	m.must(SetAttribute{Header: Header{Time: 430}, Path: "/d/f", FromSource: true, SetXattr: map[string][]byte{"goosefs.a": {1}}})
	want("bytes without a time, and a note of goosefs", "/d/f", 420*ms)
	m.must(SetAttribute{Header: Header{Time: 440}, Path: "/d/f", FromSource: true, Mode: new(uint32(0o400))})
	want("a mode of the source", "/d/f", 440*ms)
}

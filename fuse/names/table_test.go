package names

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"goosefs/internal/client"
	"goosefs/internal/wire"
	"goosefs/ufs"
)

func someFile(dir, name string, id int64) client.Info {
	here := []client.Location{{WorkerID: 7, Host: "w1", Port: 9203, Tier: "SSD", Socket: "/run/s"}}
	base := id << 24
	return client.Info{
		Path: Child(dir, name), Name: name, ID: base + idStep - 1, Length: 150, BlockSize: 100, Mode: 0o640, Owner: "o", Group: "g",
		Completed: true, Cacheable: true, Modified: time.Unix(1_700_000_000+id, 0), Accessed: time.Unix(1_700_000_000+id, 0),
		Blocks: []client.Block{{ID: base, Length: 100, Locations: here}, {ID: base | 1, Offset: 100, Length: 50}},
	}
}

func someDate(n int) Date { return Date{Moment(n), time.Unix(int64(n), 0)} }

func (t *Table) keep(in Dir, level Level, entries ...client.Info) {
	l := t.List(in.Path, someDate(1))
	defer l.End()
	for _, info := range entries {
		l.Add(info)
	}
	l.Keep(in.Number, level)
}

func someFiles(dir string, n int) (files []client.Info) {
	for i := range n {
		files = append(files, someFile(dir, fmt.Sprintf("%06d", i), int64(i)))
	}
	return files
}

func (t *Table) level(in Dir) Level {
	level, _ := t.Level(in)
	return level
}

func (t *Table) readAll(in Dir) (all []Record) {
	for cursor := (ufs.Cursor{}); ; {
		page, _ := t.Read(in, &cursor, 7)
		if len(page.Records) == 0 {
			return all
		}
		all = append(all, page.Records...)
	}
}

func TestEntriesComeBackAsTheyWere(t *testing.T) {
	for _, in := range []Dir{{"/", 1}, {"/a/b", 5}} {
		all := someFiles(in.Path, 500)
		all[0].Modified = time.Time{}
		all[3] = client.Info{Path: all[3].Path, Name: all[3].Name, ID: 9, Dir: true, MountPoint: true}
		all[5].ReadPolicy, all[5].Cacheable, all[5].ReadOnly = client.NoCache, false, true
		all[6] = client.Info{Path: all[6].Path, Name: all[6].Name, ID: 10, Length: 4095, Symlink: strings.Repeat("x", 4095)}
		all[7].Modified, all[7].Accessed, all[7].Changed = time.Unix(1<<34, 7_000_008), time.Unix(-1<<34, 9), time.Unix(0, -1)
		all[8].Number, all[8].Revision, all[8].Links, all[8].Patched = 77, 3, 2, true
		table := New(1 << 20)
		table.keep(in, Complete, slices.Concat(all[1:], all[:1])...) // one comes late
		read := table.readAll(in)
		for i, want := range all {
			record := Record{Entry{want, someDate(1)}, Present}
			if got := table.Find(in, want.Name); !reflect.DeepEqual(got, record) || !reflect.DeepEqual(read[i], record) {
				t.Fatalf("entry %d of %s: %+v, want %+v", i, in.Path, got, want)
			}
		}
		for _, name := range []string{"", "0", "0001290", "z"} {
			if got := table.Find(in, name); got.State != Absent {
				t.Errorf("%q: %+v", name, got)
			}
		}
	}
}

func TestListingWithAnOddEntryIsNotKept(t *testing.T) {
	for what, change := range map[string]func(*client.Info){
		"a path of elsewhere":       func(i *client.Info) { i.Path = "/x/z" },
		"a block of another":        func(i *client.Info) { i.Blocks[1].ID++ },
		"a block with a gap":        func(i *client.Info) { i.Blocks[1].Offset++ },
		"in a consistent namespace": func(i *client.Info) { i.ReadPolicy = client.CacheConsistent },
		"a placeholder":             func(i *client.Info) { i.ID, i.Blocks = wire.TypedName, nil },
	} {
		table, in, files := New(1<<20), Dir{"/d", 2}, someFiles("/d", 3)
		change(&files[1])
		table.keep(in, Complete, files...)
		if table.level(in) != Partial {
			t.Errorf("%s is kept", what)
		}
	}
}

func TestWhatAChangeDrops(t *testing.T) {
	dirs := []string{"/", "/a", "/a/b", "/a/b/c", "/ab"}
	for _, c := range []struct {
		change           func(*Table, string)
		at               string
		listed, complete string
	}{
		{(*Table).Invalidate, "/a/b/file", "[/a/b]", "[]"},
		{(*Table).Invalidate, "/a/b", "[/a /a/b /a/b/c]", "[/a/b /a/b/c]"},
		{(*Table).Invalidate, "/ab", "[/ /ab]", "[/ab]"},
		{(*Table).Invalidate, "/", fmt.Sprint(dirs), fmt.Sprint(dirs)},
		{(*Table).Invalidate, "/x/y/z", "[]", "[]"},
		{(*Table).Touch, "/a/b", "[/a]", "[]"},
		{(*Table).Touch, "/", "[]", "[]"},
	} {
		for level, want := range map[Level]string{Listed: c.listed, Complete: c.complete} {
			table := New(1 << 20)
			for _, dir := range dirs {
				table.keep(Dir{dir, 1}, level)
			}
			c.change(table, c.at)
			gone := slices.DeleteFunc(slices.Clone(dirs), func(dir string) bool { return table.level(Dir{dir, 1}) == level })
			if fmt.Sprint(gone) != want {
				t.Errorf("at level %d a change of %s drops %v, want %s", level, c.at, gone, want)
			}
			table.Invalidate("/")
			if table.bytes != 0 || table.recent.Len() != 0 || !table.root.idle() {
				t.Errorf("an empty table has %d bytes", table.bytes)
			}
		}
	}
}

func TestAnotherDirectoryAtThePath(t *testing.T) {
	table := New(1 << 20)
	table.keep(Dir{"/a", 1}, Complete)
	if got := table.Find(Dir{"/a", 2}, "f"); got.State != Unknown {
		t.Errorf("%+v", got)
	}
}

func TestListingThatTooManyChangesCross(t *testing.T) {
	table := New(1 << 30)
	l := table.List("/d", someDate(1))
	for i := range maxCrossed + 1 {
		table.Touch(fmt.Sprint("/d/", i))
	}
	l.Keep(1, Complete)
	l.End()
	if !table.root.idle() {
		t.Error("it is kept")
	}
}

func TestTableStaysWithinItsBytes(t *testing.T) {
	table, used := New(4<<20), Dir{"/used", 1}
	table.keep(used, Complete, someFiles(used.Path, 1000)...)
	if table.bytes > 30*1000 {
		t.Errorf("1,000 entries take %d bytes", table.bytes)
	}
	for i := range 250 {
		dir := fmt.Sprint("/", i)
		table.keep(Dir{dir, 1}, Complete, someFiles(dir, 1000)...)
		if table.level(used) != Complete || table.bytes > table.most {
			t.Fatalf("after %d others: %d bytes, level %d", i, table.bytes, table.level(used))
		}
	}
	if table.level(Dir{"/0", 1}) != Partial || table.level(Dir{"/249", 1}) != Complete || len(table.root.below) != table.recent.Len() {
		t.Error("not the oldest went, or its branch has stayed")
	}
	table.keep(Dir{"/large", 1}, Complete, someFiles("/large", 100_000)...)
	if table.level(Dir{"/large", 1}) != Partial || table.level(used) != Complete {
		t.Error("one listing took the room of all")
	}
	for i := 0; table.level(used) == Complete; i++ {
		table.Touch(fmt.Sprintf("/used/%0200d", i))
		if table.bytes > table.most {
			t.Fatalf("changes have it grow to %d bytes", table.bytes)
		}
	}
}

func TestEntriesKeepTheLatest(t *testing.T) {
	var entries Entries
	dir, late, early := &Entry{Info: client.Info{Dir: true}}, &Entry{Date: someDate(2)}, &Entry{Date: someDate(1)}
	entries.Add(1, dir)
	entries.Add(2, late)
	entries.Add(2, early)
	if entries.Find(2) != late {
		t.Error("an earlier answer has replaced a later one")
	}
	for node := range uint64(2 * generationSize) {
		entries.Add(node+3, early)
	}
	if entries.Find(1) != dir || entries.Find(2) != nil {
		t.Error("files push out directories, or are not bounded")
	}
}

// model is one directory at the masters, and the calls whose answers are on their way to a table.
type model struct {
	*rand.Rand
	table    *Table
	in       Dir
	files    map[string]client.Info
	versions int64
	underWay []func()
}

func (m *model) step() {
	name := fmt.Sprintf("%0*d", 1+m.IntN(2)*150, m.IntN(40))
	at, date := Child(m.in.Path, name), someDate(int(m.versions))
	switch n := m.IntN(100); {
	case n < 20:
		m.versions++
		m.files[name] = someFile(m.in.Path, name, m.versions)
		m.table.Invalidate(at)
	case n < 25:
		delete(m.files, name)
		m.table.Invalidate(at)
	case n < 30: // the kernel lets nobody look into the directory meanwhile, but other hosts go on
		q := m.table.Ask(at)
		delete(m.files, name)
		if m.IntN(3) == 0 {
			m.files[name] = someFile(m.in.Path, name, m.versions)
			m.table.Invalidate(at)
		}
		q.Removed(m.in.Number)
		q.End()
	case n < 60:
		q := m.table.Ask(at)
		info, found := m.files[name]
		m.underWay = append(m.underWay, func() {
			if found {
				q.Found(m.in.Number, Entry{info, date})
			} else {
				q.Missed(m.in.Number, date)
			}
			q.End()
		})
	case n < 63:
		l, level := m.table.List(m.in.Path, date), Listed+Level(m.IntN(2))
		for _, name := range slices.Sorted(maps.Keys(m.files)) {
			l.Add(m.files[name])
		}
		m.underWay = append(m.underWay, func() {
			l.Keep(m.in.Number, level)
			l.End()
		})
	case n < 64:
		clear(m.files)
		m.table.Invalidate("/a")
	case len(m.underWay) > 0:
		i := m.IntN(len(m.underWay))
		m.underWay[i]()
		m.underWay = slices.Delete(m.underWay, i, i+1)
	}
}

// However answers and changes cross, the table says nothing that is not so, and a directory that it has lacks no name.
func TestTableAgainstAModel(t *testing.T) {
	states := map[State]int{}
	for seed := range uint64(20) {
		m := &model{Rand: rand.New(rand.NewPCG(seed, 0)), table: New(1 << 20), in: Dir{"/a/b", 3}, files: map[string]client.Info{}}
		for step := range 1000 {
			m.step()
			records := m.table.readAll(m.in)
			for name := range m.files {
				r := m.table.Find(m.in, name)
				listed := slices.ContainsFunc(records, func(r Record) bool { return r.Info.Name == name })
				if r.State > Present || !listed && m.table.level(m.in) > Partial {
					t.Fatalf("seed %d, step %d: %s exists, but has the state %d, listed: %t", seed, step, name, r.State, listed)
				}
			}
			for _, r := range records {
				if r.State == Present && !reflect.DeepEqual(r.Info, m.files[r.Info.Name]) {
					t.Fatalf("seed %d, step %d: %+v is outdated", seed, step, r)
				}
			}
			states[m.table.Find(m.in, "7").State]++
		}
		for _, answer := range m.underWay {
			answer()
		}
		m.table.Invalidate("/a")
		if m.table.bytes != 0 || !m.table.root.idle() {
			t.Fatalf("seed %d: %d bytes or a branch stay", seed, m.table.bytes)
		}
	}
	if len(states) != int(Absent)+1 {
		t.Errorf("the seeds reach only the states %v", states)
	}
}

func TestSortedRecordsAgainstAMap(t *testing.T) {
	r, want := rand.New(rand.NewPCG(1, 1)), map[string]string{}
	var s sortedRecords
	for i := range 20_000 {
		name := fmt.Sprint(r.IntN(2000))
		if removing := i/5000%2 == 1; removing && r.IntN(10) > 0 {
			delete(want, name)
			s.remove(name)
		} else {
			want[name] = strings.Repeat("v", r.IntN(40)+r.IntN(100)/99*5000)
			s.set(name, []byte(want[name]))
		}
		if value, ok := s.find(name); string(value) != want[name] || s.count != len(want) {
			t.Fatalf("step %d: %s has %d bytes, %t; %d records, want %d", i, name, len(value), ok, s.count, len(want))
		}
	}
	var got []string
	for name := range s.after("") {
		got = append(got, string(name))
	}
	var bytes int64
	for _, chunk := range s.chunks {
		bytes += int64(cap(chunk))
	}
	if !slices.Equal(got, slices.Sorted(maps.Keys(want))) || bytes != s.bytes {
		t.Errorf("%d names of %d, in %d bytes that count as %d", len(got), len(want), bytes, s.bytes)
	}
}

// BenchmarkFind looks up the names of a large directory, as each open of a listed file does.
func BenchmarkFind(b *testing.B) {
	table, in, files := New(1<<30), Dir{"/data/train", 1}, someFiles("/data/train", 100_000)
	table.keep(in, Complete, files...)
	for i := 0; b.Loop(); i += 7919 {
		if table.Find(in, files[i%len(files)].Name).State != Present {
			b.Fatal("it is not found")
		}
	}
}

package mount

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"slices"
	"testing"
	"time"

	"goosefs/fuse"
	"goosefs/fuse/draft"
	"goosefs/test/need"
	"goosefs/test/rolestest"

	"golang.org/x/sys/unix"
)

// openWithRecord makes a file, has all its pages in a mapping, and appends a record. A write in place keeps the timer from publishing that.
func (h hosts) openWithRecord(t *testing.T, path string, contents, record []byte) (*os.File, mapping) {
	t.Helper()
	check(t, os.WriteFile(path, contents, 0o644))
	f := openAs(t, path, os.O_RDWR)
	mapped, err := h.mmap(f, len(contents))
	check(t, err)
	t.Cleanup(func() { check(t, mapped.close()) })
	_, err = f.WriteAt(contents[:1], 0)
	check(t, err)
	_, err = mapped.read(0, len(contents))
	check(t, err)
	_, err = openAs(t, path, os.O_WRONLY|os.O_APPEND).Write(record)
	check(t, err)
	return f, mapped
}

// A host has appended a record that is not published, and another host changes the file's length. What is open on the first host shows
// that change at once, with the record behind it.
func TestUnpublishedRecordHidesNoChange(t *testing.T) {
	need.Long(t, "uses much processor time")
	h := twoHosts(t, rolestest.Options{Masters: 1, Workers: 1})
	old, record := randomBytes(1, 3<<20), randomBytes(2, 1_200_000)
	looks := map[string]func(f *os.File, m mapping, all []byte) (got, want []byte, err error){
		"read": func(f *os.File, _ mapping, all []byte) ([]byte, []byte, error) {
			got := make([]byte, 2*len(all))
			n, err := unix.Pread(int(f.Fd()), got, 0) // ReadAt would try again
			return got[:max(n, 0)], all, err
		},
		"first page": func(f *os.File, _ mapping, all []byte) ([]byte, []byte, error) {
			got := make([]byte, 100)
			_, err := f.ReadAt(got, 0)
			return got, all[:100], err
		},
		"mapping": func(_ *os.File, m mapping, all []byte) ([]byte, []byte, error) {
			n := min(m.length, len(all))
			got, err := m.read(0, n)
			return got, all[:n], err
		},
		"stat": func(f *os.File, _ mapping, all []byte) ([]byte, []byte, error) {
			var st unix.Stat_t
			err := unix.Fstat(int(f.Fd()), &st)
			return make([]byte, st.Size), make([]byte, len(all)), err
		},
	}
	for _, length := range []int{5000, len(old) - 50, len(old) + 50, 2 * len(old)} {
		theirs := slices.Concat(old[:1], randomBytes(3, length-1))
		for how := range looks {
			for _, then := range []string{"kept", "removed"} {
				name := fmt.Sprintf("/%d bytes, %s, %s", length, then, how)
				t.Run(name[1:], func(t *testing.T) {
					f, mapped := h.openWithRecord(t, h.dirs[0]+name, old, record)
					check(t, os.WriteFile(h.dirs[1]+name, theirs, 0o644))
					if then == "removed" {
						check(t, os.Remove(h.dirs[1]+name))
					}
					for _, how := range []string{how, "read"} {
						if got, want, err := looks[how](f, mapped, slices.Concat(theirs, record)); err != nil || !bytes.Equal(got, want) {
							t.Fatalf("%s; %v", difference(got, want), err)
						}
					}
				})
			}
		}
	}
}

// A stat waits for the record to get its place, also if a third host holds that up.
func TestStatWaitsForARecordToMove(t *testing.T) {
	h := twoHosts(t, rolestest.Options{Masters: 1, Workers: 1})
	f, _ := h.openWithRecord(t, h.dirs[0]+"/f", []byte("old"), []byte(", mine"))
	theirs := openAs(t, h.dirs[1]+"/f", os.O_WRONLY|os.O_APPEND)
	_, err := theirs.WriteString(", theirs")
	check(t, err, theirs.Close())
	h.addLateHost(t, 1300*time.Millisecond)
	info, err := f.Stat()
	if check(t, err); info.Size() != int64(len("old, theirs, mine")) {
		t.Errorf("the file has %d bytes", info.Size())
	}
}

// A mapping is written in whole pages. That must not bring back the bytes which another host has overwritten before.
func TestUnpublishedRecordUndoesNoWrite(t *testing.T) {
	h := twoHosts(t, rolestest.Options{Masters: 1, Workers: 1})
	want := bytes.Repeat([]byte("o"), 10_000)
	f, mapped := h.openWithRecord(t, h.dirs[0]+"/f", want, []byte("record"))
	want = slices.Concat([]byte("o, and theirs"), want)
	theirs := openAs(t, h.dirs[1]+"/f", os.O_WRONLY)
	_, err := theirs.Write(want)
	check(t, err, theirs.Close())

	check(t, mapped.writeAndSync(200, []byte{0}), f.Close())
	want[200] = 0
	stored(t, h, "/f", append(want, "record"...))
}

// A removed file keeps its record where it is if its last version is shorter, and while the disk has no room to move it.
func TestRecordOfARemovedFileStays(t *testing.T) {
	need.Root(t)
	c, small := rolestest.Start(t, rolestest.Options{Masters: 1, Workers: 1}), smallFolder(t, "3m")
	write(t, c, "f", []byte("first"))
	info, record := stat(t, c.Client(), "/f"), randomBytes(1, 2<<20)
	f := draft.New(c.Client(), draft.Options{Dir: small}).Open(info)
	defer f.Close()
	_, err := f.Append(record, 0)
	check(t, err)
	for _, step := range []struct {
		last, recordAt int64
		err            error
	}{{3, 5, nil}, {1 << 30, 5, unix.ENOSPC}, {7, 7, nil}} {
		info.ID, info.Revision, info.Length, info.Gone = info.ID+1, info.Revision+1, step.last, true
		f.Observe(info)
		if err := f.CatchUp(t.Context()); !errors.Is(err, step.err) {
			t.Errorf("behind %d bytes: %v, want %v", step.last, err, step.err)
		}
		got := make([]byte, len(record))
		if _, err := f.ReadAt(t.Context(), got, step.recordAt); err != nil || !bytes.Equal(got, record) {
			t.Errorf("behind %d bytes: the record has %s; %v", step.last, difference(got, record), err)
		}
	}
}

// Offsets count in the file as another host has left it, also if that has removed it since.
func TestChangesBehindAnUnpublishedRecord(t *testing.T) {
	h := twoHosts(t, rolestest.Options{Masters: 1, Workers: 1})
	for want, change := range map[string]func(*os.File) error{
		"old, th":            func(f *os.File) error { return f.Truncate(7) },
		"old, thEirs, mine":  func(f *os.File) error { _, err := f.WriteAt([]byte("E"), 7); return err },
		"old, theirs, Mine":  func(f *os.File) error { _, err := f.WriteAt([]byte("M"), 13); return err },
		"old, theirs, mine!": func(f *os.File) error { _, err := f.WriteAt([]byte("!"), 17); return err },
	} {
		for _, then := range []string{"kept", "removed"} {
			name := "/" + want + ", " + then
			f, _ := h.openWithRecord(t, h.dirs[0]+name, []byte("old"), []byte(", mine"))
			theirs := openAs(t, h.dirs[1]+name, os.O_WRONLY|os.O_APPEND)
			_, err := theirs.WriteString(", theirs")
			if check(t, err, theirs.Close()); then == "removed" {
				check(t, os.Remove(h.dirs[1]+name))
			}
			check(t, change(f))
			if got, err := readAllAt(f); err != nil || string(got) != want {
				t.Errorf("%s has %q; %v", name, got, err)
			}
		}
	}
}

// A record that has been cut off is in nobody's way. So a look at the file does not publish the half-written replacement.
func TestRecordThatIsCutOffPublishesNothing(t *testing.T) {
	h := twoHosts(t, rolestest.Options{Masters: 1, Workers: 1})
	f, _ := h.openWithRecord(t, h.dirs[0]+"/f", []byte("old"), []byte(", mine"))
	theirs := openAs(t, h.dirs[1]+"/f", os.O_WRONLY|os.O_APPEND)
	_, err := theirs.WriteString(", theirs")
	check(t, err, theirs.Close(), f.Truncate(0))
	_, err = f.WriteAt([]byte("half"), 0)
	check(t, err)
	readOnce(t, h.dirs[0]+"/f", []byte("half"))
	readOnce(t, h.dirs[1]+"/f", []byte("old, theirs"))
}

// While a record cannot move, calls fail. They never get the bytes that another host has overwritten, or change the wrong ones.
func TestCallsFailWhileARecordCannotMove(t *testing.T) {
	need.Root(t)
	h, small := twoHosts(t, rolestest.Options{Masters: 1, Workers: 1}), smallFolder(t, "8m")
	dir, _ := showAs(t, h.Client(), fuse.Options{Writable: true, UID: -1, GID: -1, DraftDir: small})
	record, theirs := randomBytes(1, 100_000), slices.Concat([]byte("o"), randomBytes(2, 200_000))
	f, _ := h.openWithRecord(t, dir+"/f", []byte("old"), record)
	check(t, os.WriteFile(h.dirs[1]+"/f", theirs, 0o644), os.Remove(h.dirs[1]+"/f"))
	if err := os.WriteFile(small+"/filler", make([]byte, 8<<20), 0o644); !errors.Is(err, unix.ENOSPC) {
		t.Fatalf("the folder is not full: %v", err)
	}
	_, read := f.ReadAt(make([]byte, 3), 0)
	_, written := f.WriteAt([]byte("x"), 10)
	for call, err := range map[string]error{"read": read, "write": written, "truncate": f.Truncate(10)} {
		if !errors.Is(err, unix.ENOSPC) {
			t.Errorf("%s: %v", call, err)
		}
	}
	check(t, os.Remove(small+"/filler"))
	if got, err := readAllAt(f); err != nil || !bytes.Equal(got, slices.Concat(theirs, record)) {
		t.Errorf("with room: %s; %v", difference(got, slices.Concat(theirs, record)), err)
	}
}

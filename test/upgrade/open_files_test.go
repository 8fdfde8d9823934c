package upgrade

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"goosefs/test/wait"
)

// openFile is a file that a program has open while its mount is upgraded.
type openFile struct {
	*os.File
	t           *testing.T
	here, there string // its paths in that mount, and in another host's
}

func (f openFile) write(text string) {
	f.t.Helper()
	_, err := f.WriteString(text)
	must(f.t, err)
}

func (f openFile) writeAt(text string, off int64) {
	f.t.Helper()
	_, err := f.WriteAt([]byte(text), off)
	must(f.t, err)
}

// reads checks what the open descriptor has.
func (f openFile) reads(want string) {
	f.t.Helper()
	if got, err := io.ReadAll(io.NewSectionReader(f, 0, 1<<20)); err != nil || string(got) != want {
		f.t.Errorf("the descriptor of %s reads %q, want %q; %v", f.here, got, want, err)
	}
}

// reader opens the file once more, until the end of the test.
func (f openFile) reader() openFile {
	f.t.Helper()
	file, err := os.Open(f.here)
	must(f.t, err)
	f.t.Cleanup(func() { file.Close() })
	f.File = file
	return f
}

// sizeOf is -1 for a file that cannot be found.
func sizeOf(path string) int64 {
	info, err := os.Stat(path)
	if err != nil {
		return -1
	}
	return info.Size()
}

// change has another program write a text at a path: at the start, unless the flags say otherwise.
func (f openFile) change(path string, flags int, text string) {
	f.t.Helper()
	other, err := os.OpenFile(path, os.O_WRONLY|flags, 0)
	must(f.t, err)
	_, err = other.WriteString(text)
	must(f.t, errors.Join(err, other.Close()))
}

// openCase is what programs do with a file that reads "0123456789", before the upgrade and after it.
type openCase struct {
	name          string
	flags         int
	before, after func(openFile)
	want          string // alternatives are separated by |
}

func (c *cluster) openCases() []openCase {
	idle, tails := func(openFile) {}, map[string]openFile{}
	const log = os.O_WRONLY | os.O_APPEND
	// An unpublished record moves behind another host's append, unless the mount's timer publishes it first.
	const logged, overtaken = "0123456789aTbc|0123456789abTc", "0123456789Ta|0123456789aT"
	return []openCase{
		{"rewritten", os.O_RDONLY, idle, func(f openFile) { f.change(f.here, os.O_TRUNC, "new"); f.reads("new") }, "new"},
		{"followed", os.O_RDONLY, func(f openFile) { f.reads("0123456789") },
			func(f openFile) { f.change(f.there, os.O_APPEND, "ab"); f.reads("0123456789ab") }, "0123456789ab"},
		{"replaced", os.O_RDONLY, idle, func(f openFile) {
			must(f.t, errors.Join(os.WriteFile(f.there+".new", []byte("new"), 0o644), os.Rename(f.there+".new", f.there)))
			f.reads("0123456789")
		}, "new"},
		{"emptied", os.O_RDWR, func(f openFile) { f.write("a"); must(f.t, f.Sync()) },
			func(f openFile) { must(f.t, f.Truncate(0)); f.writeAt("new", 0) }, "new"},
		{"half-rewritten", os.O_RDWR | os.O_TRUNC, func(f openFile) { f.write("ne") }, func(f openFile) { f.write("w"); f.reads("new") }, "new"},
		{"log", log, func(f openFile) { f.write("a"); must(f.t, f.Sync()); f.write("b") },
			func(f openFile) { f.change(f.there, os.O_APPEND, "T"); f.write("c") }, logged},
		{"ranges", os.O_RDWR, func(f openFile) { f.write("a"); must(f.t, errors.Join(f.Sync(), f.Truncate(11))); f.writeAt("b", 10) },
			func(f openFile) { f.change(f.there, 0, "T"); f.writeAt("c", 5); f.reads("T1234c6789b") }, "T1234c6789b"},
		{"overtaken", log, func(f openFile) { f.write("a"); f.change(f.there, os.O_APPEND, "T") }, idle, overtaken},
		{"twice-open", log, func(f openFile) {
			f.change(f.there, os.O_APPEND, "T")
			wait.Until(c.t, "the released mount shows the append", func() bool { return sizeOf(f.here) == 11 })
			f.reader().reads("0123456789T")
		}, func(f openFile) {
			f.change(f.here, os.O_APPEND, "a")
			f.reader().reads("0123456789Ta")
		}, "0123456789Ta"},
		{"tailed", log, func(f openFile) { // the kernel keeps the page through the upgrade
			tails[f.here] = f.reader()
			f.write("a")
			tails[f.here].reads("0123456789a")
		}, func(f openFile) {
			wait.Until(c.t, "the timer publishes the log", func() bool { return sizeOf(f.there) == 11 })
			f.write("b")
			tails[f.here].reads("0123456789ab")
			f.change(f.there, os.O_APPEND, "T")
			tails[f.here].reads("0123456789abT")
		}, "0123456789abT"},
	}
}

// TestUpgradeWithOpenFiles upgrades a mount under a cluster that is new already. Its open files go on, and are shared with another host.
func TestUpgradeWithOpenFiles(t *testing.T) {
	old, now := programs(t)
	c := newCluster(t)
	c.launchAll(now)
	installed := filepath.Join(c.dir, "goosefs")
	install(t, old, installed)
	c.writable = true
	c.start(now, "fuse", "h2")
	cases := map[string]openCase{}
	for _, one := range c.openCases() {
		for _, versions := range []int{1, 3} { // a file that is new, and one that was rewritten
			name := fmt.Sprint(one.name, versions)
			for cases[name] = one; versions > 0; versions-- {
				must(t, os.WriteFile(filepath.Join(c.mountOf("h2"), name), []byte("0123456789"), 0o644))
			}
		}
	}
	c.start(installed, "fuse", "h1")
	install(t, now, installed) // before files are open: each child process closes them, and so publishes them
	release := c.versionOf(now)

	files := map[string]openFile{}
	for name, one := range cases {
		file, err := os.OpenFile(filepath.Join(c.mount, name), one.flags, 0)
		must(t, err)
		defer file.Close()
		files[name] = openFile{file, t, file.Name(), filepath.Join(c.mountOf("h2"), name)}
		one.before(files[name])
	}
	c.replaceServer(release)
	for name, one := range cases {
		one.after(files[name])
		if err := files[name].Close(); err != nil {
			t.Errorf("the close of %s: %v", name, err)
		}
	}

	_, err := c.run(now, "fs", "flush")
	must(t, err)
	for name, one := range cases {
		stored, err := os.ReadFile(filepath.Join(c.dir, "ufs", name))
		if err != nil || !slices.Contains(strings.Split(one.want, "|"), string(stored)) {
			t.Errorf("the store has %q for %s, want %q; %v", stored, name, one.want, err)
		}
		for _, path := range []string{files[name].there, files[name].here} {
			if got, err := os.ReadFile(path); err != nil || string(got) != string(stored) {
				t.Errorf("%s has %q, and the store %q; %v", path, got, stored, err)
			}
		}
	}
}

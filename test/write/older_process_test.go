package write

import (
	"context"
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"goosefs/client"
	"goosefs/draft"
	"goosefs/roles/rolestest"
)

// olderProcess writes a file, its journal and its data as the mount of release 0.2 did. It knows no numbers and no revisions.
type olderProcess struct {
	t       *testing.T
	fs      *client.FS
	path    string
	dir     string
	number  int64
	version client.Info

	data    []byte
	written []string
	based   int64
	journal strings.Builder
}

// openByOlder opens a file that has had so many versions before, and reads "0123456789".
func openByOlder(t *testing.T, c *rolestest.Cluster, path string, versions int) *olderProcess {
	o := &olderProcess{t: t, fs: c.Client(), path: path, dir: t.TempDir(), data: []byte("0123456789"), based: 10}
	put(t, o.fs, path, o.data, client.CreateOptions{})
	o.version = stat(t, o.fs, path)
	for range versions {
		o.send(o.reserve())
	}
	o.number = o.version.ID
	o.note(false, 0)
	fmt.Fprintf(&o.journal, `{"File":%d,"Opens":1}`+"\n", o.number)
	return o
}

func (o *olderProcess) note(dirty bool, sent int64) {
	v := o.version
	fmt.Fprintf(&o.journal, `{"File":%d,"Now":{"Published":{"Path":%q,"ID":%d,"Length":%d,"BlockSize":%d,"Mode":420,"Completed":true,"Cacheable":true},`+
		`"Sent":%d,"Dirty":%v,"Whole":true,"Based":%d,"Length":%d,"Written":[%s]}}`+"\n",
		o.number, o.path, v.ID, v.Length, v.BlockSize, sent, dirty, o.based, len(o.data), strings.Join(o.written, ","))
}

func (o *olderProcess) write(text string, off int) {
	o.data = append(o.data, make([]byte, max(0, off+len(text)-len(o.data)))...)
	copy(o.data[off:], text)
	span := fmt.Sprintf(`{"From":%d,"To":%d}`, off, off+len(text))
	o.written = append(o.written, span)
	fmt.Fprintf(&o.journal, `{"File":%d,"Written":%s}`+"\n", o.number, span)
}

// truncate is for a file whose written bytes are below the length.
func (o *olderProcess) truncate(length int64) {
	o.data, o.based = o.data[:length], min(o.based, length)
	o.note(true, 0)
}

func (o *olderProcess) reserve() int64 {
	reserved, err := o.fs.Reserve(o.t.Context())
	succeeds(o.t, err)
	return reserved.ID
}

func (o *olderProcess) send(id int64) {
	var err error
	o.version, err = o.fs.Publish(o.t.Context(), client.Publication{
		Path: o.path, Over: client.OverThisFile, Replaces: o.version.ID, Written: client.Info{ID: id, Length: int64(len(o.data))}, Content: o.data,
		Default: client.AsyncThrough,
	})
	succeeds(o.t, err)
}

// sync publishes the file. A process that dies hears no answer.
func (o *olderProcess) sync(dies bool) {
	id := o.reserve()
	o.note(true, id)
	if o.send(id); !dies {
		o.based = o.version.Length
		o.note(false, 0)
	}
}

// upgrade has this program go on with the file.
func (o *olderProcess) upgrade() *draft.File {
	succeeds(o.t, os.WriteFile(filepath.Join(o.dir, "journal"), []byte(o.journal.String()), 0o600),
		os.WriteFile(filepath.Join(o.dir, fmt.Sprint(o.number)), o.data, 0o600))
	return o.takeOver()
}

func (o *olderProcess) takeOver() *draft.File {
	files := draft.New(o.fs, draft.Options{})
	succeeds(o.t, files.Resume(o.dir, map[int64]bool{o.number: true}))
	return files.Number(o.number)
}

// otherHost opens a file, changes it and closes it.
func otherHost(t *testing.T, c *rolestest.Cluster, path string, change func(*draft.File) error) {
	t.Helper()
	fs := c.Client()
	f := draft.New(fs, draft.Options{Dir: t.TempDir()}).Open(stat(t, fs, path))
	defer f.Close()
	succeeds(t, change(f), f.Publish(t.Context(), path))
}

func appending(text string) func(*draft.File) error {
	return func(f *draft.File) error { _, err := f.Append([]byte(text), 0); return err }
}

func writingAt(text string, off int64) func(*draft.File) error {
	return func(f *draft.File) error { _, err := f.WriteAt([]byte(text), off); return err }
}

func rewriting(text string) func(*draft.File) error {
	return func(f *draft.File) error { return errors.Join(f.Truncate(0), writingAt(text, 0)(f)) }
}

func nothing(*draft.File) error { return nil }

// eachHistory runs a test for a file in its first version and in a later one, and with one takeover after the upgrade or none.
func eachHistory(t *testing.T, c *rolestest.Cluster, name string, test func(t *testing.T, o *olderProcess, upgrade func() *draft.File)) {
	for _, versions := range []int{0, 2} {
		for _, again := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s/after %d versions/second takeover %v", name, versions, again), func(t *testing.T) {
				o := openByOlder(t, c, fmt.Sprint("/", name, versions, again), versions)
				test(t, o, func() *draft.File {
					if f := o.upgrade(); !again {
						return f
					}
					return o.takeOver()
				})
			})
		}
	}
}

func TestFileThatAnOlderProcessLeft(t *testing.T) {
	t.Parallel()
	c := rolestest.Start(t, rolestest.Options{Masters: 1, Workers: 1, BlockSize: blockSize})
	for _, one := range []struct {
		name   string
		before func(*olderProcess)
		after  func(*draft.File) error
		want   string
	}{
		{"rewritten", func(*olderProcess) {}, rewriting("new"), "new"},
		{"emptied", func(*olderProcess) {}, func(f *draft.File) error { return f.Truncate(0) }, ""},
		{"synced and rewritten", func(o *olderProcess) { o.write("ab", 10); o.sync(false) }, rewriting("new"), "new"},
		{"written and rewritten", func(o *olderProcess) { o.write("ab", 10) }, rewriting("new"), "new"},
		{"appended to", func(o *olderProcess) { o.write("ab", 10) }, appending("cd"), "0123456789abcd"},
		{"synced and written", func(o *olderProcess) { o.write("a", 0); o.sync(false); o.write("b", 2) }, writingAt("c", 4), "a1b3c56789"},
		{"half rewritten", func(o *olderProcess) { o.truncate(0); o.write("ne", 0) }, writingAt("w", 2), "new"},
		{"shortened", func(o *olderProcess) { o.truncate(4) }, nothing, "0123"},
		{"killed in a sync", func(o *olderProcess) { o.write("ab", 10); o.sync(true) }, appending("cd"), "0123456789abcd"},
		{"killed in a rewrite", func(o *olderProcess) { o.truncate(0); o.write("new", 0); o.sync(true) }, nothing, "new"},
		{"killed before a sync", func(o *olderProcess) { o.write("ab", 10); o.note(true, o.reserve()) }, appending("cd"), "0123456789abcd"},
		{"killed and shortened", func(o *olderProcess) { o.write("abcd", 10); o.sync(true) }, func(f *draft.File) error { return f.Truncate(12) }, "0123456789ab"},
	} {
		eachHistory(t, c, one.name, func(t *testing.T, o *olderProcess, upgrade func() *draft.File) {
			one.before(o)
			f := upgrade()
			succeeds(t, one.after(f), f.Publish(t.Context(), o.path))
			same(t, o.fs, o.path, []byte(one.want))

			succeeds(t, appending("ours")(f))
			otherHost(t, c, o.path, appending("theirs"))
			succeeds(t, f.Publish(t.Context(), o.path))
			same(t, o.fs, o.path, []byte(one.want+"theirsours"))
		})
	}
}

// The older process did not note that it appended, and may count synced bytes as written. They must not cover another host's.
func TestOlderProcessLeavesOtherHostsAlone(t *testing.T) {
	t.Parallel()
	c := rolestest.Start(t, rolestest.Options{Masters: 1, Workers: 1, BlockSize: blockSize})
	for _, one := range []struct {
		name   string
		before func(*olderProcess)
		theirs func(*draft.File) error
		want   string
	}{
		{"append", func(o *olderProcess) { o.write("ab", 10) }, appending("theirs"), "0123456789theirs"},
		{"truncation", func(o *olderProcess) { o.write("ab", 10) }, func(f *draft.File) error { return f.Truncate(4) }, "0123"},
		{"synced bytes", func(o *olderProcess) { o.write("a", 0); o.sync(false); o.truncate(9) }, writingAt("T", 0), "T123456789"},
	} {
		for _, identified := range []bool{false, true} {
			eachHistory(t, c, fmt.Sprint(one.name, ", identified ", identified), func(t *testing.T, o *olderProcess, upgrade func() *draft.File) {
				one.before(o)
				f := upgrade()
				if identified {
					succeeds(t, f.Identify(t.Context()), appending("more")(f))
				}
				otherHost(t, c, o.path, one.theirs)
				for _, f := range []func() *draft.File{func() *draft.File { return f }, o.takeOver} {
					if err := f().Publish(t.Context(), o.path); !errors.Is(err, syscall.ESTALE) {
						t.Errorf("the publication: %v", err)
					}
					same(t, o.fs, o.path, []byte(one.want))
				}
				f = o.takeOver()
				if identified { // or it is not known which file has become of a later version
					inPlace := writingAt("x", 0)(f)
					succeeds(t, appending("later")(f), f.Share(t.Context(), o.path))
					same(t, o.fs, o.path, []byte(one.want+"later"))
					if got := string(content(t, f)); got != one.want+"later" || !errors.Is(inPlace, syscall.ESTALE) || !errors.Is(f.Truncate(1), syscall.ESTALE) {
						t.Errorf("the writer reads %q; its write in place: %v", got, inPlace)
					}
				}
				succeeds(t, rewriting("new")(f), f.Publish(t.Context(), o.path))
				same(t, o.fs, o.path, []byte("new"))
			})
		}
	}
}

// The kernel writes back a page that was changed before the upgrade, and before another host's write.
func TestMappedPageFromBeforeTheUpgrade(t *testing.T) {
	t.Parallel()
	c := rolestest.Start(t, rolestest.Options{Masters: 1, Workers: 1, BlockSize: blockSize})
	eachHistory(t, c, "f", func(t *testing.T, o *olderProcess, upgrade func() *draft.File) {
		otherHost(t, c, o.path, writingAt("T", 5))
		f := upgrade()
		if errors.Join(f.WriteInside([]byte("a123456789"), 0), f.Publish(t.Context(), o.path)) == nil {
			t.Error("no error tells of the lost page")
		}
		same(t, o.fs, o.path, []byte("01234T6789"))
	})
}

func TestClosedFileIsMappedAfterTheUpgrade(t *testing.T) {
	t.Parallel()
	c := rolestest.Start(t, rolestest.Options{Masters: 1, Workers: 1, BlockSize: blockSize})
	o := openByOlder(t, c, "/f", 0)
	fmt.Fprintf(&o.journal, `{"File":%d,"Opens":0}`+"\n", o.number)
	otherHost(t, c, o.path, writingAt("T", 5))
	f := o.upgrade()
	f.Observe(stat(t, o.fs, o.path))
	f.MayBeMapped(true)
	succeeds(t, f.WriteInside([]byte("a1234T6789"), 0), f.Publish(t.Context(), o.path))
	same(t, o.fs, o.path, []byte("a1234T6789"))
}

func TestRewriteByAnOlderProcessWins(t *testing.T) {
	t.Parallel()
	c := rolestest.Start(t, rolestest.Options{Masters: 1, Workers: 1, BlockSize: blockSize})
	eachHistory(t, c, "f", func(t *testing.T, o *olderProcess, upgrade func() *draft.File) {
		o.truncate(0)
		o.write("ours", 0)
		otherHost(t, c, o.path, rewriting("a longer one"))
		succeeds(t, upgrade().Publish(t.Context(), o.path))
		same(t, o.fs, o.path, []byte("ours"))
	})
}

func TestInheritedChangesComeBeforeAnotherWrite(t *testing.T) {
	t.Parallel()
	c := rolestest.Start(t, rolestest.Options{Masters: 1, Workers: 1, BlockSize: blockSize})
	eachHistory(t, c, "f", func(t *testing.T, o *olderProcess, upgrade func() *draft.File) {
		o.write("a", 0)
		f := upgrade()
		_, err := f.Yield(t.Context(), client.Demand{CutBelow: math.MaxInt64, Writes: []client.Span{{From: 1, To: 2}}})
		otherHost(t, c, o.path, writingAt("T", 1))
		succeeds(t, err, writingAt("b", 2)(f), f.Publish(t.Context(), o.path))
		same(t, o.fs, o.path, []byte("aTb3456789"))
	})
}

// Without its revision a file cannot be emptied or published. Nothing is lost by that.
func TestUpgradeWhileTheMastersAreAway(t *testing.T) {
	t.Parallel()
	c := rolestest.Start(t, rolestest.Options{Masters: 1, Workers: 1, BlockSize: blockSize})
	o := openByOlder(t, c, "/f", 2)
	o.write("ab", 10)
	o.sync(true)
	o.fs = c.ClientOn(0, func(o *client.Config) { o.Network = c.Net.Host("upgraded") })
	c.Net.Cut(rolestest.MasterName(0), "upgraded")
	f := o.upgrade()
	waiting, stop := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer stop()
	if succeeds(t, appending("cd")(f)); f.Identify(waiting) == nil || f.Sync(waiting, o.path) == nil {
		t.Fatal("a call to the masters has succeeded")
	}
	c.Net.Heal(rolestest.MasterName(0), "upgraded")
	succeeds(t, o.takeOver().Publish(t.Context(), o.path))
	same(t, o.fs, o.path, []byte("0123456789abcd"))
}

// Release 0.6 kept a new file from the masters for a moment. The next process makes it, unless another host has taken its name.
func TestFileThatAnOlderProcessHasNotAnnounced(t *testing.T) {
	t.Parallel()
	c := rolestest.Start(t, rolestest.Options{Masters: 1, Workers: 1})
	for path, taken := range map[string]bool{"/free": false, "/taken": true} {
		o := &olderProcess{t: t, fs: c.Client(), dir: t.TempDir(), data: []byte("ours")}
		o.number = o.reserve()
		fmt.Fprintf(&o.journal, `{"File":%d,"New":{"Published":{"Path":%q,"ID":%[1]d,"BlockSize":1048576,"Mode":416,"Completed":true},"Whole":true,`+
			`"Patches":true,"Unannounced":{"Directory":%[3]d,"Mode":416}}}`+"\n"+`{"File":%[1]d,"Opens":1}`+"\n", o.number, path, stat(t, o.fs, "/").ID)
		o.write("ours", 0)
		want, wantErr := []byte("ours"), error(nil)
		if taken {
			succeeds(t, o.fs.Touch(t.Context(), path))
			want, wantErr = nil, syscall.EEXIST
		}
		if err := o.upgrade().Publish(t.Context(), path); !errors.Is(err, wantErr) {
			t.Errorf("close of %s: %v, want %v", path, err, wantErr)
		}
		same(t, o.fs, path, want)
	}
}

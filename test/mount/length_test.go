package mount

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"runtime"
	"sync/atomic"
	"testing"
	"time"

	"goosefs/fuse/draft"
	"goosefs/test/need"
	"goosefs/test/rolestest"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"
)

// All that stat says a file has can be mapped and read, while this host or another goes on appending.
func TestLengthOfAGrowingFileIsTrue(t *testing.T) {
	need.Long(t, "uses much processor time")
	h := twoHosts(t, rolestest.Options{Masters: 1, Workers: 1})
	const record = 5001
	for name, appenders := range map[string][]int{"/there": {0}, "/everywhere": {0, 1}} {
		check(t, os.WriteFile(h.dirs[0]+name, bytes.Repeat([]byte("z"), record), 0o644))
		var writers, readers errgroup.Group
		var over atomic.Bool
		for _, host := range appenders {
			writers.Go(func() error {
				for range 150 {
					f, err := os.OpenFile(h.dirs[host]+name, os.O_WRONLY|os.O_APPEND, 0)
					if err == nil {
						_, err = f.Write(bytes.Repeat([]byte("z"), record))
					}
					if err = errors.Join(err, f.Close()); err != nil {
						return err
					}
				}
				return nil
			})
		}
		for _, dir := range h.dirs {
			f := open(t, dir+name)
			readers.Go(func() (err error) {
				for err == nil && !over.Load() {
					err = readEnd(f, record)
				}
				return err
			})
		}
		err := writers.Wait()
		over.Store(true)
		check(t, err, readers.Wait())
	}
}

// readEnd checks the last n bytes of a file, which are all "z". A mapping reaches as far as the kernel's own length.
func readEnd(f *os.File, n int) error {
	info, err := f.Stat()
	var kernel unix.Statx_t
	if err = errors.Join(err, unix.Statx(int(f.Fd()), "", unix.AT_EMPTY_PATH|unix.AT_STATX_DONT_SYNC, unix.STATX_SIZE, &kernel)); err != nil {
		return err
	}
	if int64(kernel.Size) < info.Size() {
		return fmt.Errorf("%s has %d bytes, and a mapping reaches %d", f.Name(), info.Size(), kernel.Size)
	}
	got := make([]byte, n)
	read, err := unix.Pread(int(f.Fd()), got, info.Size()-int64(n)) // ReadAt would try again
	if want := bytes.Repeat([]byte("z"), n); err != nil || !bytes.Equal(got[:read], want) {
		return fmt.Errorf("the end of %s at %d: %s; %v", f.Name(), info.Size(), difference(got[:max(read, 0)], want), err)
	}
	return nil
}

// A file that another host keeps writing anew, and shorter each time, never shows bytes that it has not had.
func TestNoZerosBehindTheEnd(t *testing.T) {
	need.Long(t, "uses much processor time")
	h := twoHosts(t, rolestest.Options{Masters: 1, Workers: 1})
	check(t, os.WriteFile(h.dirs[0]+"/f", bytes.Repeat([]byte("z"), 30_000), 0o644))
	var readers errgroup.Group
	var over atomic.Bool
	for _, dir := range h.dirs {
		for _, size := range []int{500, 64 << 10} {
			f, buf := open(t, dir+"/f"), make([]byte, size)
			readers.Go(func() error {
				for off := int64(0); !over.Load(); runtime.Gosched() {
					n, err := unix.Pread(int(f.Fd()), buf, off)
					if err != nil || bytes.Count(buf[:n], []byte("z")) != n {
						return fmt.Errorf("%s from %d on: %s; %v", f.Name(), off, difference(buf[:max(n, 0)], bytes.Repeat([]byte("z"), max(n, 0))), err)
					}
					if off += int64(n); n == 0 {
						off = 0
						_, _ = f.Stat()
					}
				}
				return nil
			})
		}
	}
	var err error
	for i := 0; i < 250 && err == nil; i++ {
		err = os.WriteFile(h.dirs[0]+"/f", bytes.Repeat([]byte("z"), 29_000-i*101), 0o644)
	}
	over.Store(true)
	check(t, err, readers.Wait())
}

// Each host reserves and writes pages of its own in one growing file, while others read it. No page is lost, and its writer finds it.
func TestHostsGrowOneFile(t *testing.T) {
	need.Long(t, "uses much processor time")
	h := twoHosts(t, rolestest.Options{Masters: 1, Workers: 1})
	const page, pages = 4096, 200
	want := randomBytes(1, page*pages)
	check(t, os.WriteFile(h.dirs[0]+"/f", nil, 0o644))
	var writers, readers errgroup.Group
	var over atomic.Bool
	for host, dir := range h.dirs {
		f := openAs(t, dir+"/f", os.O_RDWR)
		writers.Go(func() error {
			for at, got := host*page, make([]byte, page); at < len(want); at += 2 * page {
				reserved := unix.Fallocate(int(f.Fd()), 0, int64(at), page)
				_, err := f.WriteAt(want[at:at+page], int64(at))
				synced := f.Sync()
				_, read := f.ReadAt(got, int64(at))
				if err = errors.Join(reserved, err, synced, read); err != nil || !bytes.Equal(got, want[at:at+page]) {
					return fmt.Errorf("the page at %d: %s; %v", at, difference(got, want[at:at+page]), err)
				}
			}
			return nil
		})
		readers.Go(func() (err error) {
			for ; err == nil && !over.Load(); runtime.Gosched() {
				_, err = os.ReadFile(dir + "/f")
			}
			return err
		})
	}
	err := writers.Wait()
	over.Store(true)
	check(t, err, readers.Wait())
	stored(t, h, "/f", want)
}

// Another host has made a file longer just after this one has decided to extend it.
func TestExtendTakesNothingAway(t *testing.T) {
	c := rolestest.Start(t, rolestest.Options{Masters: 1, Workers: 1})
	write(t, c, "f", []byte("longer"))
	f := draft.New(c.Client(), draft.Options{Dir: t.TempDir()}).Open(stat(t, c.Client(), "/f"))
	defer f.Close()
	for _, step := range [][2]int64{{3, 6}, {9, 9}} {
		if check(t, f.Extend(step[0]), f.Sync(t.Context(), "/f")); stat(t, c.Client(), "/f").Length != step[1] {
			t.Errorf("extended to %d bytes, it has %d", step[0], stat(t, c.Client(), "/f").Length)
		}
	}
}

// Changed pages of a mapping do not make a file longer again that another host has shortened. An earlier change of that host has the kernel
// hand them to the mount before.
func TestMappingUndoesNoTruncation(t *testing.T) {
	h := twoHosts(t, rolestest.Options{Masters: 1, Workers: 1})
	old := bytes.Repeat([]byte("z"), 16<<10)
	for _, record := range []string{"", "record"} {
		for _, at := range []int{4500, 9000} {
			for _, lengths := range [][]int64{{5000}, {20_000, 5000}} {
				name := fmt.Sprint("/", at, record, lengths)
				f, mapped := h.openWithRecord(t, h.dirs[0]+name, old, []byte(record))
				check(t, mapped.write(at, []byte("M")))
				for _, length := range lengths {
					check(t, os.Truncate(h.dirs[1]+name, length))
				}
				check(t, f.Close())
				want := bytes.Clone(old)
				want[at] = 'M'
				stored(t, h, name, append(want[:5000], record...))
			}
		}
	}
}

// Another host empties a log while this one appends to it. A reader here gets no zeros, though each append that was under way gives the
// kernel the old length back.
func TestNoZerosInATruncatedLog(t *testing.T) {
	h := twoHosts(t, rolestest.Options{Masters: 1, Workers: 1})
	for round := range 8 {
		name := fmt.Sprint("/", round)
		check(t, os.WriteFile(h.dirs[0]+name, bytes.Repeat([]byte("z"), 200_000), 0o644))
		log, f := openAs(t, h.dirs[0]+name, os.O_WRONLY|os.O_APPEND), open(t, h.dirs[0]+name)
		var programs errgroup.Group
		var over atomic.Bool
		programs.Go(func() (err error) {
			for ; err == nil && !over.Load(); time.Sleep(time.Duration(round%2) * time.Millisecond) {
				_, err = log.WriteString("zzzzzzzzzzz")
			}
			return err
		})
		var err error
		for i, buf := 0, make([]byte, 1<<20); i < 20 && err == nil; i++ {
			if i == 3 {
				programs.Go(func() error { return os.Truncate(h.dirs[1]+name, 0) })
			}
			var n int
			if n, err = unix.Pread(int(f.Fd()), buf, 0); err == nil && bytes.IndexByte(buf[:n], 0) >= 0 {
				err = fmt.Errorf("round %d, read %d: %d of %d bytes are zeros", round, i, bytes.Count(buf[:n], []byte{0}), n)
			}
		}
		over.Store(true)
		check(t, err, programs.Wait(), log.Close())
	}
}

// Another host's change returns after a while even if this mount has not followed it yet. A change of the length here still comes after it.
func TestResizeAfterAChangeThatIsNotFollowedYet(t *testing.T) {
	h := twoHosts(t, rolestest.Options{Masters: 1, Workers: 1})
	truncate := func(length int64) func(*os.File) error { return func(f *os.File) error { return f.Truncate(length) } }
	cases := map[string]struct {
		before, other string
		resize        func(*os.File) error
		want          string
	}{
		"/emptied":   {"", "other", truncate(0), ""},
		"/same":      {"ab", "other", truncate(2), "ot"},
		"/between":   {"ab", "other", truncate(3), "oth"},
		"/allocated": {"abcde", "o", func(f *os.File) error { return unix.Fallocate(int(f.Fd()), 0, 0, 3) }, "o\x00\x00"},
	}
	files := map[string]*os.File{}
	for name, c := range cases {
		write(t, h.Cluster, name, []byte(c.before))
		files[name] = openAs(t, h.dirs[1]+name, os.O_WRONLY)
	}
	hushed, resume := context.WithCancel(t.Context())
	defer resume()
	h.mounts[1].Hush(hushed) // it follows a file after it has notified the kernel
	var others errgroup.Group
	for name, c := range cases {
		others.Go(func() error { return os.WriteFile(h.dirs[0]+name, []byte(c.other), 0o644) })
	}
	check(t, others.Wait())
	defer time.AfterFunc(200*time.Millisecond, resume).Stop() // a shortening notifies the kernel before it returns
	var here errgroup.Group
	for name, c := range cases {
		here.Go(func() error { return c.resize(files[name]) })
	}
	check(t, here.Wait())
	for name, c := range cases {
		check(t, files[name].Close())
		stored(t, h, name, []byte(c.want))
	}
}

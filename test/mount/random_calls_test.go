package mount

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"

	"goosefs/test/rolestest"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"
)

// One program makes random calls on one file, and compares each result with bytes in its memory, as fsx does. It moves between two hosts
// by a close or by a lock.
func TestRandomCalls(t *testing.T) {
	h := twoHosts(t, rolestest.Options{Masters: 1, Workers: 2, BlockSize: 1 << 20, Quota: 1 << 30})
	noise := randomBytes(1, 2*longestWrite)
	var all errgroup.Group
	all.SetLimit(4)
	for seed := *firstSeed; seed < *firstSeed+uint64(max(1, *seeds/4)) && !t.Failed(); seed++ {
		all.Go(func() error {
			e := &exerciser{hosts: h, random: rand.New(rand.NewPCG(seed, 9)), noise: noise, path: fmt.Sprintf("/%d-0", seed)}
			if err := e.play(t.Context(), 60); err != nil {
				t.Errorf("seed %d: %v, after\n%s", seed, err, strings.Join(e.calls, "\n"))
			}
			return nil
		})
	}
	check(t, all.Wait())
}

const longestWrite = 6 << 20

// exerciser is that program.
type exerciser struct {
	hosts
	random *rand.Rand
	noise  []byte
	calls  []string

	path  string
	want  []byte
	host  int
	files [2]*os.File // on each host; nil: it is not open there. That of this host holds the lock
}

func (e *exerciser) note(format string, args ...any) {
	e.calls = append(e.calls, fmt.Sprintf("host %d: ", e.host)+fmt.Sprintf(format, args...))
}

func (e *exerciser) name() string { return e.dirs[e.host] + e.path }

func (e *exerciser) play(ctx context.Context, steps int) (err error) {
	defer func() {
		e.files[0].Close()
		e.files[1].Close()
		err = errors.Join(err, os.Remove(e.name()))
	}()
	for err = e.enter(os.O_CREATE); err == nil && steps > 0; steps-- {
		calls := []func() error{
			e.write, e.write, e.write, e.append, e.append, e.writeMapped, e.truncate, e.writeAnew, e.sync, e.sync, e.reopen, e.move, e.move, e.rename,
			e.read, e.read, e.read, func() error { return e.store(ctx) },
		}
		err = calls[e.random.IntN(len(calls))]()
	}
	if err == nil {
		err = e.store(ctx)
	}
	return err
}

// length is of a kind that takes its own way: with a call, to a worker, or ahead of the close.
func (e *exerciser) length() int {
	return 1 + e.random.IntN([]int{100, 100, 5000, 5000, 200 << 10, 200 << 10, 3 << 19, longestWrite}[e.random.IntN(8)])
}

func (e *exerciser) data(n int) []byte { return e.noise[e.random.IntN(longestWrite):][:n] }

// offset is mostly in the file, and often at its end or at that of a block.
func (e *exerciser) offset() int {
	switch in := e.random.IntN(len(e.want) + 1); e.random.IntN(6) {
	case 0:
		return len(e.want)
	case 1:
		return min(len(e.want), 8<<20) + e.length()
	case 2:
		return in &^ (1<<20 - 1)
	default:
		return in
	}
}

func (e *exerciser) resize(to int) {
	e.want = append(e.want[:min(to, len(e.want))], make([]byte, max(0, to-len(e.want)))...)
}

func (e *exerciser) enter(flags int) (err error) {
	if e.files[e.host] == nil {
		if e.files[e.host], err = os.OpenFile(e.name(), os.O_RDWR|flags, 0o644); err != nil {
			return err
		}
	}
	return e.lock(unix.LOCK_EX)
}

func (e *exerciser) lock(how int) (err error) {
	for err = unix.EINTR; err == unix.EINTR; {
		err = unix.Flock(int(e.files[e.host].Fd()), how)
	}
	return err
}

func (e *exerciser) close() error {
	f := e.files[e.host]
	e.files[e.host] = nil
	return f.Close()
}

func (e *exerciser) write() error {
	off, p := e.offset(), e.data(e.length())
	e.note("write %d at %d", len(p), off)
	e.resize(max(len(e.want), off+len(p)))
	copy(e.want[off:], p)
	_, err := e.files[e.host].WriteAt(p, int64(off))
	return err
}

func (e *exerciser) append() error {
	p := e.data(e.length())
	e.note("append %d", len(p))
	e.want = append(e.want, p...)
	f, err := os.OpenFile(e.name(), os.O_WRONLY|os.O_APPEND, 0)
	if err != nil {
		return err
	}
	_, err = f.Write(p)
	return errors.Join(err, f.Close())
}

func (e *exerciser) writeMapped() error {
	if len(e.want) == 0 {
		return nil
	}
	off := e.random.IntN(len(e.want))
	p := e.data(min(e.length(), 64<<10, len(e.want)-off))
	e.note("write %d at %d of a mapping", len(p), off)
	copy(e.want[off:], p)
	mapped, err := e.mmap(e.files[e.host], len(e.want))
	if err != nil {
		return err
	}
	return errors.Join(mapped.writeAndSync(off, p), mapped.close())
}

func (e *exerciser) truncate() error {
	to, byName := e.offset(), e.random.IntN(2) == 0
	e.note("truncate to %d, by name: %v", to, byName)
	if e.resize(to); byName {
		return os.Truncate(e.name(), int64(to))
	}
	return e.files[e.host].Truncate(int64(to))
}

func (e *exerciser) writeAnew() error {
	e.want = slices.Clone(e.data(e.length() - 1))
	e.note("write %d anew", len(e.want))
	return os.WriteFile(e.name(), e.want, 0)
}

func (e *exerciser) sync() error {
	e.note("fsync")
	return e.files[e.host].Sync()
}

func (e *exerciser) reopen() error {
	e.note("close and open")
	return errors.Join(e.close(), e.enter(0))
}

func (e *exerciser) move() (err error) {
	if e.random.IntN(2) == 0 {
		e.note("close, and go to the other host")
		err = e.close()
	} else {
		e.note("unlock, and go to the other host")
		err = e.lock(unix.LOCK_UN)
	}
	e.host = 1 - e.host
	return errors.Join(err, e.enter(0))
}

func (e *exerciser) rename() error {
	e.note("rename")
	from := e.name()
	e.path += "r"
	return os.Rename(from, e.name())
}

func (e *exerciser) read() error {
	f, off := e.files[e.host], min(e.offset(), len(e.want))
	got := make([]byte, e.length())
	e.note("read %d at %d", len(got), off)
	if e.random.IntN(2) == 0 {
		_ = unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED) // so that the mount is asked
	}
	n, err := f.ReadAt(got, int64(off))
	if err != nil && err != io.EOF {
		return err
	}
	if want := e.want[off:min(len(e.want), off+len(got))]; !bytes.Equal(got[:n], want) {
		return errors.New(difference(got[:n], want))
	}
	info, err := f.Stat()
	if err == nil && info.Size() != int64(len(e.want)) {
		err = fmt.Errorf("stat gives %d bytes, want %d", info.Size(), len(e.want))
	}
	return err
}

// store compares what the store and the other host have. Then the cache may lose the file.
func (e *exerciser) store(ctx context.Context) error {
	free := e.random.IntN(2) == 0
	e.note("fsync and flush, free: %v", free)
	if err := errors.Join(e.files[e.host].Sync(), e.flush(ctx, e.path)); err != nil {
		return err
	}
	if free {
		_ = e.admin.Free(ctx, e.path, false) // it refuses what only the cache has
	}
	for _, dir := range []string{e.Root, e.dirs[1-e.host]} {
		if got, err := os.ReadFile(dir + e.path); err != nil || !bytes.Equal(got, e.want) {
			return fmt.Errorf("%s has %s; %v", dir, difference(got, e.want), err)
		}
	}
	return nil
}

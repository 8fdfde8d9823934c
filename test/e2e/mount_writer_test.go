package e2e_test

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"
)

// writtenDir is where the programs that use a mount write, each in a folder of its own.
const writtenDir = "written"

// mountWriter writes to a mount as programs do, and knows what must be there.
type mountWriter struct {
	all, own    string // the folder of all writers, and that of this one
	saved, said []byte
	moves       int
	open        *writtenFile
	held        *os.File // locked for as long as this program runs
}

func newMountWriter(all string, seed uint64) (*mountWriter, error) {
	w := &mountWriter{all: all, own: filepath.Join(all, fmt.Sprint(seed))}
	err := errors.Join(os.Mkdir(w.own, 0o777), os.Mkdir(filepath.Join(w.own, "dir-0"), 0o777))
	if err == nil {
		w.open, err = openWritten(w.own, seed%2 == 1)
	}
	return w, err
}

// save writes a file as editors do: under another name, which then takes the place of the old one.
func (w *mountWriter) save(r *rand.Rand) error {
	want := make([]byte, r.IntN(300_000))
	for i := range want {
		want[i] = byte(r.Uint32())
	}
	at := filepath.Join(w.own, "saved")
	f, err := os.Create(at + ".new")
	if err != nil {
		return err
	}
	for rest := want; len(rest) > 0 && err == nil; {
		n := min(len(rest), 40_000)
		_, err = f.Write(rest[:n])
		rest = rest[n:]
	}
	if err := errors.Join(err, f.Close()); err != nil {
		return err
	}
	if err := os.Rename(at+".new", at); err != nil {
		return err
	}
	w.saved = want
	return sameBytes(want, func() ([]byte, error) { return os.ReadFile(at) })
}

// unpack fills a new directory with small files, as archivers do, and removes it.
func (w *mountWriter) unpack(r *rand.Rand) error {
	dir := filepath.Join(w.own, "unpacked")
	if err := os.Mkdir(dir, 0o777); err != nil {
		return err
	}
	files := make(map[string][]byte)
	for i := range 6 {
		at := filepath.Join(dir, fmt.Sprint(i))
		files[at] = bytes.Repeat(fmt.Append(nil, r.Uint64()), r.IntN(500))
		if err := os.WriteFile(at, files[at], 0o666); err != nil {
			return err
		}
	}
	for at, want := range files {
		if err := errors.Join(sameBytes(want, func() ([]byte, error) { return os.ReadFile(at) }), os.Remove(at)); err != nil {
			return err
		}
	}
	return os.Remove(dir)
}

// log appends a line to a file.
func (w *mountWriter) log() error {
	line := fmt.Appendf(nil, "line %d\n", bytes.Count(w.said, []byte("\n")))
	at := filepath.Join(w.own, "log")
	f, err := os.OpenFile(at, os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o666)
	if err != nil {
		return err
	}
	_, err = f.Write(line)
	if err := errors.Join(err, f.Close()); err != nil {
		return err
	}
	w.said = append(w.said, line...)
	return sameBytes(w.said, func() ([]byte, error) { return os.ReadFile(at) })
}

// move gives a directory another name.
func (w *mountWriter) move() error {
	from, to := filepath.Join(w.own, fmt.Sprintf("dir-%d", w.moves)), filepath.Join(w.own, fmt.Sprintf("dir-%d", w.moves+1))
	if err := os.Rename(from, to); err != nil {
		return err
	}
	w.moves++
	if _, err := os.Stat(from); !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("%s is still there: %v", from, err)
	}
	_, err := os.Stat(to)
	return err
}

// hold takes a lock for good, unless another program has it.
func (w *mountWriter) hold() error {
	if w.held != nil {
		return nil
	}
	f, err := os.OpenFile(filepath.Join(w.all, "held"), os.O_CREATE|os.O_RDWR, 0o666)
	if err != nil {
		return err
	}
	if err = unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB); err != nil {
		f.Close()
		if err == unix.EWOULDBLOCK || err == unix.EINTR {
			return nil
		}
		return fmt.Errorf("hold a lock: %w", err)
	}
	w.held = f
	if err := os.Mkdir(filepath.Join(w.all, "holder"), 0o777); err != nil {
		return fmt.Errorf("a program has lost a lock that it holds: %w", err)
	}
	return nil
}

// end gives up that lock.
func (w *mountWriter) end() error {
	if w.held == nil {
		return nil
	}
	return errors.Join(os.Remove(filepath.Join(w.all, "holder")), w.held.Close())
}

// lock does what only one program may do at a time.
func (w *mountWriter) lock() error {
	if err := w.hold(); err != nil {
		return err
	}
	f, err := os.OpenFile(filepath.Join(w.all, "lock"), os.O_CREATE|os.O_RDWR, 0o666)
	if err != nil {
		return err
	}
	defer f.Close()
	for err = unix.EINTR; err == unix.EINTR; {
		err = unix.Flock(int(f.Fd()), unix.LOCK_EX)
	}
	if err != nil {
		return fmt.Errorf("lock: %w", err)
	}
	inside := filepath.Join(w.all, "inside")
	if err := os.Mkdir(inside, 0o777); err != nil {
		return fmt.Errorf("two programs have a lock: %w", err)
	}
	return os.Remove(inside)
}

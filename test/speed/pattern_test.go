package speed

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

const (
	// maxPiece is the most that is read or written at once.
	maxPiece = 1 << 20
	// period is a prime, so that no two blocks of a file are equal.
	period = maxPiece + 7
)

// pattern is an endless text of random bytes that repeats after a period. Every file of [TestTraining] is a span of it. So the bucket needs no
// disk, and checking a read costs one comparison.
type pattern []byte // two periods

// span is the content of a file.
type span struct{ start, size int64 }

func newPattern() pattern {
	p := make([]byte, period)
	rand.NewChaCha8([32]byte{3}).Read(p)
	return append(p, p...)
}

// piece returns the bytes of a span from an offset, at most [maxPiece].
func (p pattern) piece(s span, at int64) []byte {
	return p[(s.start+at)%period:][:min(maxPiece, s.size-at)]
}

// find reports whether data is a span, and which.
func (p pattern) find(data []byte) (span, bool) {
	s := span{start: int64(bytes.Index(p, data[:min(len(data), 16)])), size: int64(len(data))}
	for at := int64(0); at < s.size; at += maxPiece {
		if s.start < 0 || !bytes.HasPrefix(data[at:], p.piece(s, at)) {
			return span{}, false
		}
	}
	return s, true
}

func (p pattern) write(name string, s span) error { return p.writeAnd(name, s, (*os.File).Close) }

// writeAnd writes a file, and has finish close it.
func (p pattern) writeAnd(name string, s span, finish func(*os.File) error) error {
	err := os.MkdirAll(filepath.Dir(name), 0o755)
	if err != nil {
		return err
	}
	f, err := os.Create(name)
	if err != nil {
		return err
	}
	for at := int64(0); at < s.size; at += maxPiece {
		_, err := f.Write(p.piece(s, at))
		if err != nil {
			f.Close()
			return err
		}
	}
	return finish(f)
}

// check reads a file to its end, and fails unless it is the span. It makes no calls but open, read and close.
func (p pattern) check(name string, s span, buffer []byte) error {
	fd, err := unix.Open(name, unix.O_RDONLY|unix.O_CLOEXEC, 0)
	for err == unix.EINTR {
		fd, err = unix.Open(name, unix.O_RDONLY|unix.O_CLOEXEC, 0)
	}
	if err != nil {
		return &os.PathError{Op: "open", Path: name, Err: err}
	}
	defer unix.Close(fd)
	for at := int64(0); ; {
		n, err := unix.Read(fd, buffer)
		switch {
		case err == unix.EINTR:
			continue
		case err != nil:
			return &os.PathError{Op: "read", Path: name, Err: err}
		case !bytes.HasPrefix(p.piece(s, at), buffer[:n]):
			return fmt.Errorf("%s has wrong bytes from %d to %d", name, at, at+int64(n))
		case n == 0 && at < s.size:
			return fmt.Errorf("%s ends after %d bytes of %d", name, at, s.size)
		case n == 0:
			return nil
		}
		at += int64(n)
	}
}

func TestCheckNoticesOtherContent(t *testing.T) {
	p, name, buffer := newPattern(), filepath.Join(t.TempDir(), "dir", "file"), make([]byte, maxPiece)
	const size = 2*maxPiece + 5
	must(t, p.write(name, span{9, size}))
	must(t, p.check(name, span{9, size}, buffer))
	for s, want := range map[span]string{{10, size}: "wrong bytes from 0", {9, size - 1}: "wrong bytes from 2097152", {9, size + 1}: "ends after"} {
		if err := p.check(name, s, buffer); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v: %v, want %q", s, err, want)
		}
	}
}

// Package audit writes a line for each call to a master that reads or changes the namespace or administrates, and for each that is refused.
//
// No call waits for the disk. Lines that cannot be written are counted: the master's log and doctor say so at once, and the audit log
// itself when it can be written again.
package audit

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"
	"unicode"
	"unicode/utf8"

	"goosefs/metastore"
)

const (
	files      = 10       // the present one and the older ones
	queueBytes = 16 << 20 // of lines that wait for the disk
	retryAfter = time.Second
)

// Log is the files of an audit log.
type Log struct {
	path      string
	fileBytes int64
	logger    *slog.Logger
	write     func(f *os.File, b []byte) (int, error) // tests make it fail
	retry     time.Duration

	mu struct {
		sync.Mutex
		queue   []byte // whole lines
		lost    int64  // lines that no line tells of yet
		failure error  // why lines wait or are lost; nil after a write that succeeded
	}
	wake          chan struct{} // a token: the queue has lines
	stop, stopped chan struct{}
	closing       sync.Once
}

// Open starts a log that keeps about maxBytes in the file path and in older ones, path.1 to path.9. A file that cannot be written does not
// stop it: see [Log.Problem].
func Open(path string, maxBytes int64, logger *slog.Logger) *Log {
	l := newLog(path, maxBytes, logger)
	go l.run()
	return l
}

func newLog(path string, maxBytes int64, logger *slog.Logger) *Log {
	return &Log{
		path: path, fileBytes: maxBytes / files, logger: logger, write: (*os.File).Write, retry: retryAfter,
		wake: make(chan struct{}, 1), stop: make(chan struct{}), stopped: make(chan struct{}),
	}
}

// Close writes the lines that wait.
func (l *Log) Close() {
	l.closing.Do(func() { close(l.stop) })
	<-l.stopped
}

// Problem says why the log is not being written; nil if it is.
func (l *Log) Problem() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.mu.failure == nil {
		return nil
	}
	return fmt.Errorf("%w; %d lines are lost", l.mu.failure, l.mu.lost)
}

func (l *Log) add(e *event) {
	var stack [512]byte
	line := e.appendTo(stack[:0])
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.mu.queue)+len(line) > queueBytes {
		l.mu.lost++
		if l.mu.failure == nil {
			l.failLocked(fmt.Errorf("the disk of %s is too slow", l.path))
		}
		return
	}
	l.mu.queue = append(l.mu.queue, line...)
	select {
	case l.wake <- struct{}{}:
	default:
	}
}

func (l *Log) failLocked(err error) {
	if l.mu.failure == nil {
		l.logger.Error("cannot write the audit log; calls are still served", "err", err)
	}
	l.mu.failure = err
}

func (l *Log) run() {
	defer close(l.stopped)
	for {
		wake, retry := l.wake, (<-chan time.Time)(nil)
		if !l.flush() {
			wake, retry = nil, time.After(l.retry)
		}
		select {
		case <-wake:
		case <-retry:
		case <-l.stop:
			if !l.flush() {
				l.mu.Lock()
				l.logger.Error("the end of the audit log is lost", "lines", l.mu.lost+int64(bytes.Count(l.mu.queue, []byte{'\n'})), "err", l.mu.failure)
				l.mu.Unlock()
			}
			return
		}
	}
}

// flush writes what waits, and says whether it could. Lines stay in the queue until they are written; others only append to it.
func (l *Log) flush() bool {
	l.mu.Lock()
	lines, lost := l.mu.queue, l.mu.lost
	l.mu.Unlock()
	n, err := l.append(lines)
	if err == nil && lost > 0 {
		_, err = l.append(fmt.Appendf(appendTime(nil, time.Now()), "\tlost=%d\n", lost))
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.mu.queue = l.mu.queue[n:]; len(l.mu.queue) == 0 {
		l.mu.queue = nil
	}
	if err != nil {
		l.failLocked(err)
		return false
	}
	if l.mu.failure != nil {
		l.logger.Warn("the audit log is written again", "lost", lost)
	}
	l.mu.lost, l.mu.failure = l.mu.lost-lost, nil
	return true
}

// append writes lines, and returns how many of their bytes are in the files. The file is opened each time, so that others may move it away.
func (l *Log) append(lines []byte) (written int, err error) {
	if info, err := os.Lstat(l.path); err == nil && !info.Mode().IsRegular() { // such as /dev/stdout, which is not ours to rename
		f, err := os.OpenFile(l.path, os.O_WRONLY|os.O_APPEND|syscall.O_NONBLOCK, 0)
		if err != nil {
			return 0, err
		}
		defer f.Close()
		return l.write(f, lines)
	}
	for {
		n, err := l.fill(lines[written:])
		if written += n; err != nil || written == len(lines) {
			return written, err
		}
		if err := l.rotate(); err != nil {
			return written, err
		}
	}
}

// fill writes as many whole lines as the present file has room for. An empty file takes one in any case.
func (l *Log) fill(lines []byte) (int, error) {
	f, err := os.OpenFile(l.path, os.O_RDWR|os.O_APPEND|os.O_CREATE, 0o600)
	if errors.Is(err, fs.ErrNotExist) && os.MkdirAll(filepath.Dir(l.path), 0o755) == nil {
		f, err = os.OpenFile(l.path, os.O_RDWR|os.O_APPEND|os.O_CREATE, 0o600)
	}
	if err != nil {
		return 0, err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return 0, err
	}
	size := info.Size()
	if last := []byte{0}; size > 0 { // a power cut may have torn the last line
		if _, err := f.ReadAt(last, size-1); err == nil && last[0] != '\n' {
			if _, err := l.write(f, []byte{'\n'}); err != nil {
				return 0, err
			}
			size++
		}
	}
	n := bytes.LastIndexByte(lines[:min(int64(len(lines)), max(0, l.fileBytes-size))], '\n') + 1
	if n == 0 && size == 0 {
		n = bytes.IndexByte(lines, '\n') + 1
	}
	if _, err := l.write(f, lines[:n]); err != nil {
		_ = f.Truncate(size) // else the next write ends the torn line
		return 0, err
	}
	return n, nil
}

// rotate gives each file the next number. The oldest goes.
func (l *Log) rotate() error {
	for i := files - 1; i > 0; i-- {
		from := l.path
		if i > 1 {
			from = fmt.Sprint(l.path, ".", i-1)
		}
		if err := os.Rename(from, fmt.Sprint(l.path, ".", i)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}

// event is one line. Empty texts are written as null.
type event struct {
	at                 time.Time
	succeeded, allowed bool
	user, auth         string // whose rights count, and how the caller is known
	by, peer           string // who asked for them; who the kernel or the certificate names
	ip, cmd            string
	src, dst           string
	inode              *metastore.Inode // at src
	took               time.Duration
	failure            string // the name of an errno or a status code
}

// The longest texts in a line, before escaping.
const (
	maxPath = 4096
	maxName = 256
)

// appendTo writes the line: Alluxio's fields in their order, between the time and three more. Only this function's own texts have tabs,
// line ends and equals signs.
func (e *event) appendTo(b []byte) []byte {
	b = appendTime(b, e.at)
	b = strconv.AppendBool(append(b, "\tsucceeded="...), e.succeeded)
	b = strconv.AppendBool(append(b, "\tallowed="...), e.allowed)
	b = appendName(append(b, "\tugi="...), e.user)
	b = append(append(append(b, " (AUTH="...), e.auth...), ')')
	b = appendPath(append(b, "\tip="...), e.ip)
	b = appendName(append(b, "\tcmd="...), e.cmd)
	b = appendPath(append(b, "\tsrc="...), e.src)
	b = appendPath(append(b, "\tdst="...), e.dst)
	if b = append(b, "\tperm="...); e.inode == nil {
		b = append(b, null...)
	} else {
		b = appendName(append(appendName(b, e.inode.Owner), ':'), e.inode.Group)
		b = append(append(b, ':'), fs.FileMode(e.inode.Mode).Perm().String()[1:]...)
	}
	b = strconv.AppendInt(append(b, "\texecutionTimeUs="...), e.took.Microseconds(), 10)
	b = appendName(append(b, "\tby="...), e.by)
	b = appendName(append(b, "\tpeer="...), e.peer)
	b = appendName(append(b, "\terror="...), e.failure)
	return append(b, '\n')
}

func appendTime(b []byte, t time.Time) []byte {
	return t.UTC().AppendFormat(append(b, "time="...), "2006-01-02T15:04:05.000Z")
}

const null = "null"

func appendPath(b []byte, text string) []byte { return appendEscaped(b, text, "%=", maxPath) }
func appendName(b []byte, text string) []byte { return appendEscaped(b, text, "%= (),:", maxName) }

// appendEscaped writes as %XX the special bytes, and all that is not a visible character or a space. A text that is cut ends in "%...".
func appendEscaped(b []byte, text, special string, limit int) []byte {
	switch text {
	case "":
		return append(b, null...)
	case null:
		return append(b, "%6Eull"...)
	}
	for i := 0; i < len(text); {
		if i >= limit {
			return append(b, "%..."...)
		}
		r, n := utf8.DecodeRuneInString(text[i:])
		if r != utf8.RuneError && unicode.IsPrint(r) && !strings.ContainsRune(special, r) {
			b = append(b, text[i:i+n]...)
		} else {
			for _, c := range []byte(text[i : i+n]) {
				b = fmt.Appendf(b, "%%%02X", c)
			}
		}
		i += n
	}
	return b
}

package shell

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"
	"unicode/utf8"

	"goosefs/roles/cmdline"

	"github.com/jedib0t/go-pretty/v6/progress"
	"github.com/urfave/cli/v2"
	"golang.org/x/sys/unix"
)

// isTerminal says whether a person reads what is written to w.
func isTerminal(w io.Writer) bool {
	f, ok := w.(*os.File)
	if !ok {
		return false
	}
	_, err := unix.IoctlGetTermios(int(f.Fd()), unix.TCGETS)
	return err == nil
}

// colour is an escape sequence of terminals.
type colour string

const (
	green  colour = "\x1b[32m"
	yellow colour = "\x1b[33m"
	red    colour = "\x1b[31m"
)

// coloured is text in a colour where a person reads it.
func (s *session) coloured(c colour, text string) string {
	if !s.toPerson {
		return text
	}
	return string(c) + text + "\x1b[0m"
}

// jsonFlag is of commands that report something.
func jsonFlag() cli.Flag { return toggle("json", "print JSON, one object a line") }

func (s *session) wantsJSON() bool { return s.flags.Bool("json") }

// json prints one object, on a line of its own.
func (s *session) json(v any) error {
	e := json.NewEncoder(s.out)
	e.SetEscapeHTML(false)
	return e.Encode(v)
}

func onlyJSON() []cli.Flag { return []cli.Flag{jsonFlag()} }

// size prints bytes for people or for programs.
func size(bytes int64, human bool) string {
	if human {
		return cmdline.HumanSize(bytes)
	}
	return strconv.FormatInt(bytes, 10)
}

// percent of a whole, rounded down so that only all is 100.
func percent(part, whole int64) int64 {
	if whole <= 0 {
		return 0
	}
	return int64(float64(part) / float64(whole) * 100)
}

// formatTime prints a time by a pattern of Java's SimpleDateFormat, which is what goosefs.user.date.format.pattern
// holds: MM-dd-yyyy HH:mm:ss:SSS. Text between single quotes and letters without meaning here stay as they are.
func formatTime(t time.Time, pattern string) string {
	var b strings.Builder
	for i := 0; i < len(pattern); {
		letter := pattern[i]
		if letter == '\'' {
			end := strings.IndexByte(pattern[i+1:], '\'')
			switch {
			case end == 0:
				b.WriteByte('\'')
			case end < 0:
				end = len(pattern) - i - 1
				fallthrough
			default:
				b.WriteString(pattern[i+1 : i+1+end])
			}
			i += end + 2
			continue
		}
		run := 1
		for i+run < len(pattern) && pattern[i+run] == letter {
			run++
		}
		b.WriteString(timeField(t, letter, run))
		i += run
	}
	return b.String()
}

// timeField prints what a run of one letter stands for.
func timeField(t time.Time, letter byte, run int) string {
	number := func(n int) string {
		text := strconv.Itoa(n)
		return strings.Repeat("0", max(0, run-len(text))) + text
	}
	switch letter {
	case 'y':
		if run == 2 {
			return t.Format("06")
		}
		return number(t.Year())
	case 'M':
		switch {
		case run > 3:
			return t.Format("January")
		case run == 3:
			return t.Format("Jan")
		}
		return number(int(t.Month()))
	case 'd':
		return number(t.Day())
	case 'E':
		if run > 3 {
			return t.Format("Monday")
		}
		return t.Format("Mon")
	case 'H':
		return number(t.Hour())
	case 'h':
		return number((t.Hour()+11)%12 + 1)
	case 'a':
		return t.Format("PM")
	case 'm':
		return number(t.Minute())
	case 's':
		return number(t.Second())
	case 'S':
		return number(t.Nanosecond() / 1e6)
	case 'z':
		return t.Format("MST")
	case 'Z':
		return t.Format("-0700")
	case 'X':
		return t.Format("Z07:00")
	}
	return strings.Repeat(string(letter), run)
}

// clock gives the function that prints times as the configuration says.
func (s *session) clock() (func(time.Time) string, error) {
	c, err := s.conf()
	if err != nil {
		return nil, err
	}
	pattern := c.String("goosefs.user.date.format.pattern")
	return func(t time.Time) string { return formatTime(t.In(s.env.zone), pattern) }, nil
}

// meterDelay is how long a command may take before a meter is worth a line of the screen.
const meterDelay = 300 * time.Millisecond

// meter shows on a terminal how far a command is, if it takes a while. A nil one does nothing. add may be called from
// any goroutine.
type meter struct {
	tracker *progress.Tracker
	quit    chan struct{}
	ended   sync.WaitGroup
}

// unit is what a meter counts.
type unit int

const (
	noUnit unit = iota // only time passes
	inNames
	inBytes
)

// startMeter shows what is done and, if total is known and not 0, how much of it. It is nil when no terminal reads
// standard error, onto which nothing else may be written until it stops.
func (s *session) startMeter(what string, total int64, u unit) *meter {
	if !s.watched {
		return nil
	}
	s.out.Flush()
	m := &meter{tracker: &progress.Tracker{Message: what, Total: total}, quit: make(chan struct{})}
	switch u {
	case inNames:
		m.tracker.Units = progress.Units{Notation: " names", NotationPosition: progress.UnitsNotationPositionAfter}
	case inBytes:
		m.tracker.Units = progress.Units{Formatter: cmdline.HumanSize}
	}
	screen := newScreen(s.errOut, total > 0, u != noUnit)
	screen.AppendTracker(m.tracker)
	m.ended.Go(func() {
		select {
		case <-time.After(s.env.meterDelay):
			screen.Render() // ends by itself once the tracker has
		case <-m.quit:
		}
	})
	return m
}

func newScreen(w io.Writer, total, counts bool) progress.Writer {
	screen := progress.NewWriter()
	screen.SetOutputWriter(w)
	screen.SetAutoStop(true)
	screen.SetUpdateFrequency(100 * time.Millisecond)
	screen.SetTrackerPosition(progress.PositionRight)
	screen.SetTrackerLength(24)
	visible := &screen.Style().Visibility
	visible.ETA, visible.Percentage, visible.Tracker = total, total, total
	visible.Value, visible.Speed = counts, counts
	return screen
}

func (m *meter) add(n int64) {
	if m != nil {
		m.tracker.Increment(n)
	}
}

// update is add where more than the number changes.
func (m *meter) update(what string, total, more int64) {
	if m != nil {
		m.tracker.UpdateMessage(what)
		m.tracker.UpdateTotal(total)
		m.tracker.Increment(more)
	}
}

// stop leaves the last state on the screen. ok is whether the work was done.
func (m *meter) stop(ok bool) {
	if m == nil {
		return
	}
	if ok {
		m.tracker.MarkAsDone()
	} else {
		m.tracker.MarkAsErrored()
	}
	close(m.quit)
	m.ended.Wait()
}

// printColumns prints lines of cells in columns of these widths, or wider ones where a cell and two spaces do not fit.
func (s *session) printColumns(table [][]string, widths []int) error {
	widths = slices.Clone(widths)
	for _, line := range table {
		for i, cell := range line[:len(line)-1] {
			widths[i] = max(widths[i], utf8.RuneCountInString(cell)+2)
		}
	}
	for _, line := range table {
		var text strings.Builder
		for i, cell := range line {
			fmt.Fprintf(&text, "%-*s", widths[i], cell)
		}
		if err := s.printf("%s\n", text.String()); err != nil {
			return err
		}
	}
	return nil
}

// Exit codes. GooseFS's commands fail with -1, which a shell sees as 255.
const (
	exitFailure     = 255
	exitInterrupted = 130 // 128 + SIGINT
	exitBrokenPipe  = 141 // 128 + SIGPIPE
)

// fault words an error as GooseFS does, and keeps operation, path and errno reachable.
type fault struct {
	text string
	at   *fs.PathError
}

func (f *fault) Error() string { return f.text }
func (f *fault) Unwrap() error { return f.at }

func faultf(op, path string, errno syscall.Errno, format string, args ...any) error {
	return &fault{fmt.Sprintf(format, args...), &fs.PathError{Op: op, Path: path, Err: errno}}
}

func notExist(op, path string) error {
	return faultf(op, path, syscall.ENOENT, "Path %q does not exist.", path)
}

// usageError is a command line that cannot be meant.
type usageError struct{ text string }

func (e *usageError) Error() string { return e.text }

func usagef(format string, args ...any) error { return &usageError{fmt.Sprintf(format, args...)} }

// exit ends the program with a code. Its text, if any, is what remains to be said.
type exit struct {
	code int
	text string
	err  error
}

func (e *exit) Error() string { return e.text }
func (e *exit) Unwrap() error { return e.err }
func (e *exit) ExitCode() int { return e.code }

var _ cli.ExitCoder = (*exit)(nil)

// exitOf decides how a command that returned err ends.
func exitOf(err error, v verb) error {
	var wrong *usageError
	var exiting *exit
	var said *reportedError
	switch {
	case err == nil:
		return nil
	case errors.As(err, &exiting):
		return exiting
	case errors.Is(err, syscall.EPIPE):
		return &exit{code: exitBrokenPipe, err: err}
	case interrupted(err):
		return &exit{code: exitInterrupted, text: "interrupted", err: err}
	case errors.As(err, &said):
		return &exit{code: v.failCode(), err: err}
	case errors.As(err, &wrong):
		return &exit{code: v.failCode(), text: safe(err) + "\n" + v.usageLine(), err: err}
	}
	return &exit{code: v.failCode(), text: safe(err), err: err}
}

// stops says whether err leaves nothing to go on for: the user ended the command, or nobody reads its output.
func stops(err error) bool {
	var said *reportedError
	return err != nil && (interrupted(err) || errors.Is(err, syscall.EPIPE) || errors.As(err, &said))
}

func interrupted(err error) bool {
	return errors.Is(err, context.Canceled) || errors.Is(err, syscall.ECANCELED)
}

func isNotExist(err error) bool { return errnoOf(err) == syscall.ENOENT }

// safe is the text of an error for a terminal: one line, or one for each of several that were joined.
func safe(err error) string {
	joined, ok := err.(interface{ Unwrap() []error })
	if !ok {
		return cmdline.OneLine(err.Error())
	}
	var lines, texts []string
	for _, e := range joined.Unwrap() {
		lines, texts = append(lines, safe(e)), append(texts, e.Error())
	}
	if strings.Join(texts, "\n") != err.Error() {
		return cmdline.OneLine(err.Error())
	}
	return strings.Join(lines, "\n")
}

// errnoOf is the errno in err, EIO if there is none.
func errnoOf(err error) syscall.Errno {
	if errno, ok := errors.AsType[syscall.Errno](err); ok {
		return errno
	}
	return syscall.EIO
}

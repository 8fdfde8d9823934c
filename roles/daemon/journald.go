package daemon

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"log/slog"
	"os"
	"syscall"
)

// FORMERLY Package journald writes for systemd's journal, which reads stderr line by line: <3> before a line says that it is an error.

// Priorities of syslog(3).
const (
	JournalError   = 3
	JournalWarning = 4
	JournalInfo    = 6
	JournalDebug   = 7
)

// JournalReads says whether the journal reads what is written to w. The variable JOURNAL_STREAM alone does not say that: children
// with another stderr inherit it.
func JournalReads(w io.Writer, getenv func(string) string) bool {
	f, ok := w.(*os.File)
	if !ok || getenv("JOURNAL_STREAM") == "" {
		return false
	}
	info, err := f.Stat()
	if err != nil {
		return false
	}
	stat, ok := info.Sys().(*syscall.Stat_t)
	return ok && getenv("JOURNAL_STREAM") == fmt.Sprintf("%d:%d", stat.Dev, stat.Ino)
}

// JournalAt returns a writer that gives each line the priority. Lines are written whole.
func JournalAt(w io.Writer, priority int) io.Writer {
	return prioritized{w, fmt.Appendf(nil, "<%d>", priority)}
}

type prioritized struct {
	w    io.Writer
	mark []byte
}

func (p prioritized) Write(text []byte) (int, error) {
	var marked []byte
	for line := range bytes.Lines(text) {
		marked = append(append(marked, p.mark...), line...)
	}
	if _, err := p.w.Write(marked); err != nil {
		return 0, err
	}
	return len(text), nil
}

// JournalHandler writes records by handlers that make makes for a writer, and gives each record its priority.
func JournalHandler(w io.Writer, make func(io.Writer) slog.Handler) slog.Handler {
	return byLevel{make(JournalAt(w, JournalDebug)), make(JournalAt(w, JournalInfo)), make(JournalAt(w, JournalWarning)), make(JournalAt(w, JournalError))}
}

// byLevel has a handler for debug, info, warning and error.
type byLevel [4]slog.Handler

func (h byLevel) of(level slog.Level) slog.Handler {
	switch {
	case level < slog.LevelInfo:
		return h[0]
	case level < slog.LevelWarn:
		return h[1]
	case level < slog.LevelError:
		return h[2]
	}
	return h[3]
}

func (h byLevel) Enabled(ctx context.Context, level slog.Level) bool {
	return h.of(level).Enabled(ctx, level)
}

func (h byLevel) Handle(ctx context.Context, r slog.Record) error {
	return h.of(r.Level).Handle(ctx, r)
}

func (h byLevel) WithAttrs(attrs []slog.Attr) slog.Handler {
	for i := range h {
		h[i] = h[i].WithAttrs(attrs)
	}
	return h
}

func (h byLevel) WithGroup(name string) slog.Handler {
	for i := range h {
		h[i] = h[i].WithGroup(name)
	}
	return h
}

package daemon

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"log/slog"
	"os"
	"strings"
	"syscall"

	"goosefs/internal/conf"
	"goosefs/internal/host/hostcheck"
)

// LogReady returns a service's ready that logs the facts about it, which are pairs of name and value.
func LogReady(e Env, log *slog.Logger, name string, facts ...any) func() {
	return func() {
		facts = append(append([]any{"version", e.Version}, facts...), "pid", os.Getpid(), "release", e.Release, "formats", e.Formats)
		log.Info(name+" is up", slog.Group("facts", facts...))
	}
}

// Logger writes to w what the configured level lets through.
func Logger(c *conf.Conf, w io.Writer) *slog.Logger { return newLogger(c, w, logLevel(c)) }

func newLogger(c *conf.Conf, w io.Writer, level slog.Leveler) *slog.Logger {
	options := &slog.HandlerOptions{Level: level}
	handler := func(w io.Writer) slog.Handler { return slog.NewTextHandler(w, options) }
	if c.String("goosefs.logs.format") == "json" {
		handler = func(w io.Writer) slog.Handler { return slog.NewJSONHandler(w, options) }
	}
	if JournalReads(w, os.Getenv) {
		options.ReplaceAttr = withoutTime
		return slog.New(JournalHandler(w, handler))
	}
	return slog.New(handler(w))
}

// withoutTime leaves the time to the journal, which notes it.
func withoutTime(groups []string, a slog.Attr) slog.Attr {
	if len(groups) == 0 && a.Key == slog.TimeKey {
		return slog.Attr{}
	}
	return a
}

// Warnings is where warnings about the configuration go, which is read before there is a log.
func Warnings(w io.Writer) io.Writer {
	if JournalReads(w, os.Getenv) {
		return JournalAt(w, JournalWarning)
	}
	return w
}

func logLevel(c *conf.Conf) (level slog.Level) {
	level.UnmarshalText([]byte(strings.ToUpper(c.String("goosefs.logs.level")))) // conf has checked it
	return level
}

// LogSettings says what a process has understood of its flags and files, before it uses any of it.
func LogSettings(role conf.Role, c *conf.Conf, log *slog.Logger) {
	if c.String(SocketsProperty) != "" { // goosefs mount has chosen these settings, not a user
		return
	}
	facts := []any{"role", string(role), "masters", strings.Join(c.MasterAddresses(), ",")}
	switch role {
	case conf.RoleMaster:
		facts = append(facts, "hostname", c.String(MasterHostnameProperty), "peers", strings.Join(c.JournalAddresses(), ","),
			"journal", c.String("goosefs.master.journal.folder"), "metastore", c.String("goosefs.master.metastore.dir"))
	case conf.RoleWorker:
		facts = append(facts, "dir", c.String("goosefs.worker.data.folder"))
	}
	if c.File() != "" {
		facts = append(facts, "config", c.File())
	}
	log.Info("starting", facts...)
	if role != conf.RoleWorker {
		return
	}
	tiers, _ := c.Tiers() // conf has checked them
	for level, t := range tiers {
		for _, d := range t.Dirs {
			log.Info("cache folder", "tier", level, "medium", d.Medium, "path", d.Path, "quota", conf.FormatSize(d.Quota), slog.Group("watermark", "high", t.High, "low", t.Low))
		}
	}
	go func() { // a disk may hang
		for _, f := range hostcheck.OversizedQuotas(c) {
			log.Warn(f.Problem, "remedy", f.Remedy)
		}
	}()
}

// The journal of systemd reads stderr line by line. A prefix gives a line its priority: <3> says that it is an error.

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

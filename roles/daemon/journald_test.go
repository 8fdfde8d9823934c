package daemon

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"syscall"
	"testing"
)

func TestPriorities(t *testing.T) {
	var out bytes.Buffer
	log := slog.New(JournalHandler(&out, func(w io.Writer) slog.Handler {
		return slog.NewTextHandler(w, &slog.HandlerOptions{Level: slog.LevelDebug, ReplaceAttr: func(_ []string, a slog.Attr) slog.Attr {
			if a.Key == slog.TimeKey || a.Key == slog.LevelKey {
				return slog.Attr{}
			}
			return a
		}})
	})).With("a", 1).WithGroup("g").With("b", 2)
	log.Debug("fine")
	log.Info("good")
	log.Warn("odd")
	log.Error("bad")
	fmt.Fprint(JournalAt(&out, JournalError), "two\nlines\n")
	want := "<7>msg=fine a=1 g.b=2\n<6>msg=good a=1 g.b=2\n<4>msg=odd a=1 g.b=2\n<3>msg=bad a=1 g.b=2\n<3>two\n<3>lines\n"
	if out.String() != want {
		t.Errorf("got\n%swant\n%s", out.String(), want)
	}
}

func TestLostJournal(t *testing.T) {
	r, w := io.Pipe()
	r.CloseWithError(syscall.EPIPE)
	if n, err := JournalAt(w, JournalInfo).Write([]byte("x\n")); n != 0 || !errors.Is(err, syscall.EPIPE) {
		t.Errorf("wrote %d, %v", n, err)
	}
}

func TestReads(t *testing.T) {
	f, err := os.Create(filepath.Join(t.TempDir(), "stderr"))
	if err != nil {
		t.Fatal(err)
	}
	info, err := f.Stat()
	if err != nil {
		t.Fatal(err)
	}
	stat := info.Sys().(*syscall.Stat_t)
	variable := func(value string) func(string) string { return func(string) string { return value } }
	own := variable(fmt.Sprintf("%d:%d", stat.Dev, stat.Ino))
	if !JournalReads(f, own) {
		t.Error("the journal reads it")
	}
	if JournalReads(f, variable("")) || JournalReads(f, variable("1:2")) || JournalReads(&bytes.Buffer{}, own) {
		t.Error("the journal does not read it")
	}
	f.Close()
	if JournalReads(f, own) {
		t.Error("a closed file is read")
	}
}

package link

import (
	"io/fs"
	"log/slog"
	"net/url"
	"strings"
	"syscall"
	"testing"
	"time"
)

func TestLog(t *testing.T) {
	var out strings.Builder
	var l OutageLog
	err := &fs.PathError{Op: "open", Path: "secret.txt", Err: &url.Error{Op: "Get", URL: `https://store/a": secret?sig=secret`, Err: syscall.ECONNREFUSED}}
	for i, step := range []struct{ seconds, lines int }{{2, 0}, {0, 0}, {3, 1}, {4, 1}, {0, 2}, {0, 2}, {5, 3}} {
		l.Observe(slog.New(slog.NewTextHandler(&out, nil)), "https://me:secret@store/", Status{Err: err, Outage: time.Duration(step.seconds) * time.Second})
		if strings.Count(out.String(), "\n") != step.lines {
			t.Fatalf("step %d: %s", i, &out)
		}
	}
	if got := out.String(); strings.Contains(got, "secret") || !strings.Contains(got, "connection refused") {
		t.Error(got)
	}
}

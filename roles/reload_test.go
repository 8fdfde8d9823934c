package roles

import (
	"bytes"
	"log/slog"
	"strings"
	"syscall"
	"testing"

	"goosefs/internal/conf"
)

// A service that refuses what changed during its start goes on with what it has, and is asked again at the next reload.
func TestReloadRefusedAtStart(t *testing.T) {
	var text bytes.Buffer
	now := conf.Defaults()
	r := &reloader{read: func() (*conf.Conf, error) { return now, nil }, role: conf.RoleMaster, level: new(slog.LevelVar), log: slog.New(slog.NewTextHandler(&text, nil)), now: now}
	asked, answer := 0, error(syscall.EACCES)
	r.serve(func(*conf.Conf) error {
		asked++
		return answer
	})
	if log := text.String(); !strings.Contains(log, "during its start") || !strings.Contains(log, "permission denied") {
		t.Errorf("logged %q", log)
	}
	answer = nil
	if r.reload(); asked != 2 || !strings.Contains(text.String(), "reloaded the configuration") {
		t.Errorf("asked %d times, logged %q", asked, &text)
	}
}

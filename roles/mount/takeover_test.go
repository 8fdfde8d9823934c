package mount

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"
)

func TestHolderAvoidsOnlyTheProgramThatFailed(t *testing.T) {
	for name, c := range map[string]struct {
		then      func(p *serverProgram) error
		installed bool
	}{
		"nothing changes":          {func(*serverProgram) error { return nil }, false},
		"its own program fails":    {func(p *serverProgram) error { p.next(); p.failed(); return nil }, false},
		"it is removed":            {func(p *serverProgram) error { return os.Remove(p.installed) }, false},
		"an upgrade is asked for":  {func(p *serverProgram) error { p.tryAgain(); return nil }, true},
		"it is made executable":    {func(p *serverProgram) error { return os.Chmod(p.installed, 0o755) }, true},
		"its copy is completed":    {func(p *serverProgram) error { return os.Truncate(p.installed, 100) }, true},
		"it is rewritten in place": {func(p *serverProgram) error { return os.Chtimes(p.installed, time.Time{}, time.Unix(1, 0)) }, true},
		"it is replaced": {func(p *serverProgram) error {
			return errors.Join(os.WriteFile(p.installed+".new", nil, 0o644), os.Rename(p.installed+".new", p.installed))
		}, true},
	} {
		t.Run(name, func(t *testing.T) {
			p := &serverProgram{installed: filepath.Join(t.TempDir(), "goosefs")}
			if err := os.WriteFile(p.installed, nil, 0o644); err != nil || p.next() != p.installed {
				t.Fatalf("the installed program is not the first choice: %v", err)
			}
			p.failed()
			if err := c.then(p); err != nil {
				t.Fatal(err)
			}
			if got := p.next(); (got == p.installed) != c.installed {
				t.Errorf("the holder starts %s", got)
			}
		})
	}
}

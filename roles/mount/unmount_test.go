package mount

import (
	"errors"
	"os"
	"strings"
	"testing"
	"testing/synctest"
)

// This process stands for that of a mount that was unmounted by others.
func TestUnmountWaitsForTheProcess(t *testing.T) {
	name, err := os.ReadFile("/proc/self/comm")
	must(t, err)
	must(t, os.WriteFile("/proc/self/comm", []byte("goosefs"), 0))
	defer os.WriteFile("/proc/self/comm", name[:len(name)-1], 0)
	for name, c := range map[string]struct {
		stopping bool
		then     func(*Folder) // happens when the user is first told something
		flush    error
		says     string
	}{
		"it sends all":                   {stopping: true, then: func(f *Folder) { f.Record.Pending = false; f.Save(); f.Close() }},
		"it gives up":                    {stopping: true, then: func(f *Folder) { f.Record.Failure = "no store"; f.Save(); f.Close() }, says: "no store\nKeep "},
		"it is killed":                   {stopping: true, then: (*Folder).Close, says: "its process has ended early"},
		"it serves a container":          {then: func(*Folder) {}},
		"it does, and changes are stuck": {then: func(*Folder) {}, flush: errors.New("stuck"), says: "stuck"},
		"it does, and is killed":         {then: (*Folder).Close, flush: errors.New("refused"), says: "its process has ended early"},
	} {
		synctest.Test(t, func(t *testing.T) {
			point := t.TempDir()
			f, _ := take(t, t.TempDir(), point, true)
			defer f.Close()
			f.Record.Stopping, f.Record.Status = c.stopping, "1 change left"
			must(t, f.Save())
			flushed := false
			err := Unmount(t.Context(), point, 0, func(string) error { flushed = true; return c.flush }, func(string, ...any) { c.then(f) })
			if flushed == c.stopping || (err == nil) != (c.says == "") || err != nil && !strings.Contains(err.Error(), c.says) {
				t.Errorf("%s: flushed: %v, error %v, want %q", name, flushed, err, c.says)
			}
		})
	}
}

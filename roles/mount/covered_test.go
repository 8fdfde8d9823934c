package mount

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"goosefs/test/wait"
)

func TestOnlyChangesCount(t *testing.T) {
	point := t.TempDir()
	write := func(name string) {
		if err := os.WriteFile(point+"/"+name, []byte("x"), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	open := func() CoveredFolder {
		f, err := OpenCovered(point)
		if err != nil || f.Check() != nil {
			t.Fatalf("before any write: %v, %v", err, f.Check())
		}
		t.Cleanup(func() { f.Dir.Close() })
		return f
	}
	empty := open()
	write("old")
	write("log")
	if err := empty.Check(); !strings.Contains(fmt.Sprint(err), point+"/old") {
		t.Errorf("got %v", err)
	}
	full := open()
	wait.Until(t, "the clock of files has passed the start", func() bool { write("log"); return full.Check() != nil })
	if text := full.Check().Error(); !strings.Contains(text, point+"/log") || strings.Contains(text, point+"/old") {
		t.Errorf("got %s", text)
	}
}

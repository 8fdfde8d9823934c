package units

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"goosefs/test/need"
)

// systemd accepts the units without a word, and rates their exposure as low.
func TestUnitsSatisfySystemd(t *testing.T) {
	need.Installed(t, "systemd-analyze")
	dir := t.TempDir()
	for name, most := range map[string]string{Master: "20", Worker: "20", Proxy: "20", Dataset: "20", Fuse: "40", Guard: "100"} {
		text, err := Text(name, Options{"/bin/true", []string{"-Da=b", `50% "of" $all\;`}, []string{"/home/a b"}})
		if err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
		path := strings.Replace(filepath.Join(dir, name), "@.", "@mnt-goosefs.", 1)
		if out, err := exec.Command("systemd-analyze", "verify", path).CombinedOutput(); err != nil || len(out) > 0 {
			t.Errorf("%s: %v\n%s", name, err, out)
		}
		out, err := exec.Command("systemd-analyze", "security", "--offline=true", "--no-pager", "--threshold="+most, path).CombinedOutput()
		if err != nil {
			t.Errorf("%s: %v\n%s", name, err, out)
		}
	}
}

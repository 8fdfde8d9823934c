package join

import (
	"os"
	"path/filepath"
	"testing"

	"goosefs/roles/systemd/units"
)

func TestPutTakesAnUnchangedTokenFromOthers(t *testing.T) {
	path := filepath.Join(t.TempDir(), "token")
	if err := os.WriteFile(path, []byte("t"), 0o644); err != nil {
		t.Fatal(err)
	}
	changed, err := put(path, []byte("t"), 0o600, units.Owner{})
	if info, _ := os.Stat(path); err != nil || changed || info.Mode() != 0o600 {
		t.Errorf("mode %v, changed %t, %v", info.Mode(), changed, err)
	}
}

package roles

import (
	"os"
	"path/filepath"
	"testing"

	"goosefs/internal/client"
	"goosefs/internal/conf"
)

func TestLocalStoresPendingChangesBeforeItStops(t *testing.T) {
	t.Setenv("GOOSEFS_CONF_DIR", "")
	root := t.TempDir()
	l, err := newLocal(t.TempDir(), []string{root}, 2, localOn(freePorts(t, 3)))
	if err != nil {
		t.Fatal(err)
	}
	stop := startLocal(t, l)
	f, err := localClient(loadLocal(t, conf.RoleMaster, l.master))
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	w, err := f.CreateFile(t.Context(), "/result", client.CreateOptions{Type: client.AsyncThrough})
	if err == nil {
		_, err = w.Write([]byte("last words"))
	}
	if err == nil {
		err = w.Close()
	}
	stop()
	if got, readErr := os.ReadFile(filepath.Join(root, "result")); err != nil || string(got) != "last words" {
		t.Errorf("the folder has %q: %v, %v", got, err, readErr)
	}
}

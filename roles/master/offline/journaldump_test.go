package offline_test

import (
	"encoding/base64"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"goosefs/internal/client"
	"goosefs/metastore"
	"goosefs/raftlog"
	"goosefs/roles/master/offline"
	"goosefs/test/rolestest"
)

// What a master was told is in its journal, while it runs, and secrets are not shown.
func TestWrite(t *testing.T) {
	t.Parallel()
	c := rolestest.Start(t, rolestest.Options{Masters: 1, Workers: 1})
	f, ctx := c.Client(), t.Context()
	if err := f.Mkdir(ctx, "/made", client.MkdirOptions{}); err != nil {
		t.Fatal(err)
	}
	hush := client.MountOptions{Options: map[string]string{"fs.cosn.userinfo.secretKey": "hush", "plain": "hush"}, Secrets: []string{"plain"}}
	if err := f.Mount(ctx, "/m", t.TempDir(), hush); err != nil {
		t.Fatal(err)
	}
	var journal string
	err := filepath.WalkDir(c.Dir(), func(path string, d fs.DirEntry, err error) error {
		if strings.HasSuffix(path, ".wal") {
			journal = filepath.Dir(filepath.Dir(path))
		}
		return err
	})
	if err != nil || journal == "" {
		t.Fatalf("found no journal: %v", err)
	}
	out := filepath.Join(t.TempDir(), "dump")
	n, err := offline.DumpJournal(journal, out, 0, 0)
	if err != nil || n < 3 {
		t.Fatalf("%d commands, %v", n, err)
	}
	text, err := os.ReadFile(filepath.Join(out, offline.CommandName))
	if err != nil {
		t.Fatal(err)
	}
	if strings.Count(string(text), "\n") != n || !strings.Contains(string(text), `"/made"`) || !strings.Contains(string(text), `"/m"`) {
		t.Errorf("%d commands:\n%s", n, text)
	}
	if strings.Contains(string(text), base64.StdEncoding.EncodeToString([]byte("hush"))) || strings.Contains(string(text), "hush") {
		t.Errorf("a secret is shown:\n%s", text)
	}
	if n, err := offline.DumpJournal(journal, filepath.Join(out, "none"), 1<<40, 0); n != 0 || err != nil {
		t.Errorf("%d commands from the future, %v", n, err)
	}
	if _, err := offline.DumpJournal(t.TempDir(), filepath.Join(out, "empty"), 0, 0); !errors.Is(err, fs.ErrNotExist) {
		t.Error(err)
	}
}

// Passwords in URIs are hidden too, also where credentials are given again.
func TestPasswords(t *testing.T) {
	line := func(password string) string {
		uri := "http://ann:" + password + "@host/"
		c := metastore.ReplaceSecrets{Mounts: []metastore.Mount{{UFS: uri, Options: map[string]string{"proxy": uri, "token": password}}}}
		text, err := offline.DumpLine(raftlog.JournalEntry{Command: c.Encode()})
		if err != nil {
			t.Fatal(err)
		}
		return string(text)
	}
	if one, other := line("one"), line("other"); one != other || !strings.Contains(one, "ann:") {
		t.Errorf("the lines tell passwords apart:\n%s\n%s", one, other)
	}
}

package shell

import (
	"compress/gzip"
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"goosefs/internal/client"

	"github.com/urfave/cli/v2"
)

// startingCluster refuses its first call.
type startingCluster struct {
	cluster
	calls int
}

func (c *startingCluster) Cluster(context.Context) (client.Cluster, error) {
	if c.calls++; c.calls == 1 {
		return client.Cluster{}, syscall.ECONNREFUSED
	}
	return client.Cluster{Leader: "m1:9200"}, nil
}

func TestMasterInfoWaitsForStartingMasters(t *testing.T) {
	s := newStage()
	s.env.leaderWithin = 5 * time.Second
	s.env.open = func(*cli.Context) (cluster, error) { return &startingCluster{cluster: s.cluster}, nil }
	if stdout, stderr, code := s.run("fs", "-Dgoosefs.master.hostname=m1", "masterInfo"); code != 0 {
		t.Errorf("exit %d: %s%s", code, stdout, stderr)
	}
}

// sendsBackup is a cluster whose backup is a text.
type sendsBackup struct {
	cluster
	text string
	err  error
}

func (c sendsBackup) CopyBackup(_ context.Context, file *os.File) (int64, error) {
	z := gzip.NewWriter(file)
	_, err := z.Write([]byte("goosemds" + c.text))
	return 1, errors.Join(err, z.Close(), c.err)
}

// A backup replaces only an earlier one, and only when it is whole.
func TestBackupOutput(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "new")
	write := func(name string, c sendsBackup) (string, error) {
		_, err := downloadBackup(t.Context(), c, filepath.Join(dir, name))
		data, _ := os.ReadFile(filepath.Join(dir, name))
		return string(data), err
	}
	first, err := write("b.gz", sendsBackup{text: "first"})
	if err != nil {
		t.Fatal(err)
	}
	if got, err := write("b.gz", sendsBackup{text: "cut", err: syscall.EIO}); !errors.Is(err, syscall.EIO) || got != first {
		t.Errorf("a backup that fails has replaced one: %v", err)
	}
	if got, err := write("b.gz", sendsBackup{text: "second"}); err != nil || got == first {
		t.Errorf("the first backup stays: %v", err)
	}
	if info, err := os.Stat(filepath.Join(dir, "b.gz")); err != nil || info.Mode() != 0o600 {
		t.Errorf("others may read the backup: %v, %v", info, err)
	}
	if err := os.WriteFile(filepath.Join(dir, "theirs"), []byte("theirs"), 0o644); err != nil {
		t.Fatal(err)
	}
	if got, err := write("theirs", sendsBackup{}); got != "theirs" || err == nil || !strings.Contains(err.Error(), "is no backup") {
		t.Errorf("another file is now %q: %v", got, err)
	}
	if left, _ := os.ReadDir(dir); len(left) != 2 {
		t.Errorf("the folder has %v", left)
	}
}

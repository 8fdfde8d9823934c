package up

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"goosefs/internal/manifest"
	"goosefs/test/program"
)

func TestSourceThatDoesNotAnswer(t *testing.T) {
	dir := t.TempDir()
	for name, content := range map[string]string{"a": "12345", "sub/b": "678"} {
		if err := writeFile(filepath.Join(dir, name), []byte(content), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	f := &fakeCluster{masters: []string{"m:1"}, source: dir, broken: &os.PathError{Op: "stat", Path: "http://x/", Err: syscall.EIO}}
	var out program.Output
	u := &session{o: options{Stdout: &out, Stderr: &out}, masters: f, ledger: newLedger(filepath.Join(dir, "cluster.json"), Record{})}
	u.plan.Dataset = []manifest.Mount{{Name: "hbase", MountPoint: "http://x/"}}
	if err := u.countDataset(context.Background()); !errors.Is(err, syscall.EIO) {
		t.Errorf("a new dataset: %v", err)
	}
	u.previous = &Record{}
	if err := u.countDataset(context.Background()); err != nil {
		t.Errorf("a known dataset: %v", err)
	}
	if r := u.ledger.record(); r.Dataset.UFSTotal != 8 || r.Dataset.Files != 2 {
		t.Errorf("counted %+v", r.Dataset)
	}
	if want := "warning: cannot compare /hbase with its source: stat http://x/: input/output error; its old metadata remains\n"; out.String() != want {
		t.Errorf("said %q", out.String())
	}
}

// Only the first start asks the source for every file. A dataset that changes is asked for again.
func TestWarmStartDoesNotAskTheSource(t *testing.T) {
	dir := t.TempDir()
	if err := writeFile(filepath.Join(dir, "source", "a"), []byte("12345"), 0o644); err != nil {
		t.Fatal(err)
	}
	f := &fakeCluster{masters: []string{"m:1"}, source: filepath.Join(dir, "source")}
	var previous *Record
	start := func(uri string) string {
		t.Helper()
		var out program.Output
		u := &session{o: options{Stdout: &out, Stderr: &out}, masters: f, previous: previous}
		u.plan.Dataset = []manifest.Mount{{Name: "hbase", MountPoint: uri}}
		u.plan.Mounts = u.plan.Dataset
		r := Record{}
		if previous != nil {
			r.Dataset = previous.Dataset
		}
		u.ledger = newLedger(filepath.Join(dir, "cluster.json"), r)
		if err := errors.Join(u.mountDataset(t.Context()), u.countDataset(t.Context())); err != nil {
			t.Fatal(err)
		}
		var err error
		if previous, err = loadRecord(filepath.Join(dir, "cluster.json")); err != nil || previous.Dataset.Files != 1 {
			t.Fatalf("%+v, %v", previous, err)
		}
		return out.String()
	}
	start("http://x/")
	f.broken = &os.PathError{Op: "stat", Path: "http://x/", Err: syscall.EIO}
	if out := start("http://x/"); strings.Contains(out, "warning") {
		t.Errorf("a warm start asks the source: %s", out)
	}
	for range 2 { // the second has no answer to the first one's question yet
		if out := start("http://y/"); !strings.Contains(out, "cannot compare /hbase with its source") {
			t.Errorf("a new source is not asked: %s", out)
		}
	}
}

func TestSaysWhatIsLeftOut(t *testing.T) {
	dir := t.TempDir()
	for _, name := range strings.Fields(". a a/deep b c d e") {
		if err := writeFile(filepath.Join(dir, "source", name, "omitted"), []byte("1 entry is not shown: why"), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	var out program.Output
	f := &fakeCluster{masters: []string{"m:1"}, source: filepath.Join(dir, "source")}
	u := &session{o: options{Stdout: &out, Stderr: &out}, masters: f, ledger: newLedger(filepath.Join(dir, "cluster.json"), Record{})}
	u.plan.Dataset = []manifest.Mount{{Name: "hbase", MountPoint: "http://x/"}}
	if err := u.countDataset(t.Context()); err != nil {
		t.Fatal(err)
	}
	lines := strings.Split(strings.TrimSpace(out.String()), "\n")
	if len(lines) != maxExamples+1 || lines[0] != "warning: left out of /hbase: 1 entry is not shown: why" || !strings.Contains(lines[maxExamples], "2 more folders below /hbase") {
		t.Errorf("said %q", lines)
	}
}

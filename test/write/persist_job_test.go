package write

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"goosefs/internal/client"
	"goosefs/test/rolestest"
)

// TestPersistJob: what is only cached comes into the under file system, and never replaces what others put there.
func TestPersistJob(t *testing.T) {
	t.Parallel()
	root := t.TempDir()
	c := rolestest.Start(t, rolestest.Options{Masters: 1, Root: root})
	f := c.Client()
	for i := range 40 {
		put(t, f, fmt.Sprintf("/data/d%d/f%02d", i%3, i), []byte(strings.Repeat("x", i)), client.CreateOptions{Recursive: true, Type: client.MustCache})
	}
	taken := filepath.Join(root, "data", "d1", "f07")
	if err := os.MkdirAll(filepath.Dir(taken), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(taken, []byte("theirs"), 0o644); err != nil {
		t.Fatal(err)
	}
	persist := func() client.Job {
		t.Helper()
		job, err := f.StartPersist(t.Context(), "/data", client.PersistOptions{Batch: 7})
		if err != nil {
			t.Fatal(err)
		}
		return ended(t, f, job.ID)
	}
	job := persist()
	if job.Status != "COMPLETED" || job.Files != 39 || job.Failed != 1 || job.Failures[0].Path != "/data/d1/f07" {
		t.Fatalf("%+v", job)
	}
	if b, err := os.ReadFile(taken); err != nil || string(b) != "theirs" {
		t.Errorf("the file in the way has %q, %v", b, err)
	}
	if err := os.Remove(taken); err != nil {
		t.Fatal(err)
	}
	if job = persist(); job.Files != 1 || job.CachedFiles != 39 || job.Failed != 0 {
		t.Errorf("again: %+v", job)
	}
	for i := range 40 {
		p := fmt.Sprintf("/data/d%d/f%02d", i%3, i)
		if b, err := os.ReadFile(root + p); err != nil || len(b) != i {
			t.Errorf("%s has %d bytes in the under file system, %v", p, len(b), err)
		}
		if info := stat(t, f, p); info.Persistence != "PERSISTED" {
			t.Errorf("%s is %s", p, info.Persistence)
		}
	}
}

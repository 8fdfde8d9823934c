package write

import (
	"errors"
	"fmt"
	"syscall"
	"testing"

	"goosefs/internal/client"
	"goosefs/test/rolestest"
	"goosefs/test/wait"
)

// A list is one job, which loads just its files, on the chosen host, and goes on under a new leader.
func TestLoadAListOnAHost(t *testing.T) {
	t.Parallel()
	root, _ := treeOf(t, 4, 40)
	gate := newTollgate(50)
	c := rolestest.Start(t, rolestest.Options{Root: root, OpenUFS: gate.open})
	f := c.Client()
	workers, err := f.Workers(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	host := workers[1].Host
	paths := []string{"/data/d03/f07", "/data/d01", "/data/d01/f03", "/data/d02/none"}
	for i := range 35 {
		paths = append(paths, fmt.Sprintf("/data/d00/f%02d", i))
	}
	start := func(root string, paths []string, host string) (client.Job, error) {
		return f.StartLoad(t.Context(), root, client.LoadOptions{Files: 5, Only: &client.LoadSelection{Paths: paths, Hosts: []string{host}}})
	}
	job, err := start("/data", paths, host)
	if err != nil {
		t.Fatal(err)
	}
	wait.Until(t, "progress is in the journal", func() bool {
		now, err := f.Job(t.Context(), job.ID)
		return err == nil && gate.count() > 50 && now.Changed.After(now.Created)
	})
	c.StopMaster(c.Leader())
	close(gate.raised)
	job = ended(t, f, job.ID)
	if job.Files+job.CachedFiles != 76 || gate.count() != 76 || job.Failed != 1 || job.Failures[0].Path != "/data/d02/none" {
		t.Fatalf("%d files were opened: %+v", gate.count(), job)
	}
	// What another host has counts for nothing.
	if job, err = start("/data/d01", nil, workers[2].Host); err != nil {
		t.Fatal(err)
	}
	job = ended(t, f, job.ID)
	if workers, err = f.Workers(t.Context()); err != nil || job.Status != "COMPLETED" || workers[0].Blocks != 0 || workers[1].Blocks != 76 || workers[2].Blocks != 40 {
		t.Errorf("%+v: %+v, %v", job, workers, err)
	}
	if _, err := start("/data", nil, "nobody"); !errors.Is(err, syscall.ENOENT) {
		t.Errorf("a host without a worker: %v", err)
	}
	if _, err := start("/data/d00", paths, host); !errors.Is(err, syscall.EINVAL) {
		t.Errorf("paths outside of the job's: %v", err)
	}
}

package rolestest

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"goosefs/client"
	"goosefs/ufs"
	"goosefs/ufs/mem"
)

// hostView is a source as one host sees it.
type hostView struct {
	ufs.UFS
	fault atomic.Pointer[hostFault]
	opens atomic.Int64
}

type hostFault struct {
	err       error
	after     time.Duration
	atMount   bool
	onlyReads bool
}

func (f *hostFault) fail(ctx context.Context, name string) error {
	ufs.Sleep(ctx, f.after)
	return &fs.PathError{Op: "open", Path: name, Err: f.err}
}

func (v *hostView) Open(ctx context.Context, name string, version ufs.Version, off, n int64) (io.ReadCloser, error) {
	v.opens.Add(1)
	if f := v.fault.Load(); f != nil {
		return nil, f.fail(ctx, name)
	}
	return v.UFS.Open(ctx, name, version, off, n)
}

func (v *hostView) Stat(ctx context.Context, name string) (ufs.Info, error) {
	if f := v.fault.Load(); f != nil && !f.onlyReads {
		return ufs.Info{}, f.fail(ctx, name)
	}
	return v.UFS.Stat(ctx, name)
}

func (v *hostView) mount(uri string, _ map[string]string) (ufs.UFS, string, error) {
	if f := v.fault.Load(); f != nil && f.atMount {
		return nil, "", f.fail(context.Background(), uri)
	}
	return v, "mem", nil
}

// viewCluster is a cluster whose hosts each have their own view of one source: first the workers, then the master.
type viewCluster struct {
	*Cluster
	views []*hostView
	fs    *client.FS
}

const viewFiles = 60

func viewContent(i int) []byte { return bytes.Repeat([]byte{byte(i + 1)}, 1000) }

func startViews(t *testing.T, workers int, readThrough int64) *viewCluster {
	source, c := mem.New(), new(viewCluster)
	for i := range viewFiles {
		source.Put(fmt.Sprint(i), viewContent(i))
	}
	for range workers + 1 {
		c.views = append(c.views, &hostView{UFS: source})
	}
	c.Cluster = Start(t, Options{Masters: 1, Workers: workers, Simulated: true, ReadThroughRate: readThrough, OpenUFS: c.views[workers].mount})
	for i := range workers {
		c.StopWorker(i)
		c.options.OpenUFS = c.views[i].mount
		c.StartWorker(i)
	}
	time.Sleep(5 * time.Second)
	c.fs = c.Client()
	return c
}

func (c *viewCluster) read(i int) error {
	x, err := c.fs.Open(c.t.Context(), fmt.Sprint("/", i))
	if err != nil {
		return err
	}
	defer x.Close()
	got := make([]byte, x.Info().Length)
	if _, err = x.ReadAt(c.t.Context(), got, 0); err == nil && !bytes.Equal(got, viewContent(i)) {
		c.t.Errorf("file %d has wrong bytes", i)
	}
	return err
}

func (c *viewCluster) mustRead(from, to int) {
	c.t.Helper()
	for i := from; i < to; i++ {
		if err := c.read(i); err != nil {
			c.t.Fatal(err)
		}
	}
}

func (c *viewCluster) takeOpens() (n int64) {
	for _, v := range c.views {
		n += v.opens.Swap(0)
	}
	return n
}

func (c *viewCluster) faults(probe bool) string {
	h, err := c.fs.Health(c.t.Context(), probe)
	if err != nil {
		c.t.Fatal(err)
	}
	return fmt.Sprint(h.Faults)
}

func (c *viewCluster) load() client.Job {
	job, err := c.fs.StartLoad(c.t.Context(), "/", client.LoadOptions{})
	for err == nil && !job.Ended() {
		time.Sleep(time.Second)
		job, err = c.fs.Job(c.t.Context(), job.ID)
	}
	if err != nil {
		c.t.Fatal(err)
	}
	return job
}

func TestOneWorkerCannotReadTheSource(t *testing.T) {
	for name, fault := range map[string]*hostFault{
		"no keys":      {err: syscall.EACCES},
		"wrong keys":   {err: &ufs.Reason{Errno: syscall.EACCES, Text: "InvalidAccessKeyId", Source: true}},
		"no CA":        {err: &ufs.Reason{Errno: syscall.EIO, Text: "unknown authority", Source: true}},
		"firewall":     {err: syscall.ENETUNREACH, after: time.Second},
		"no folder":    {err: syscall.ENOENT, atMount: true},
		"empty folder": {err: syscall.ENOENT, onlyReads: true},
	} {
		t.Run(name, func(t *testing.T) { synctest.Test(t, func(t *testing.T) { oneWorkerCannotRead(t, fault) }) })
	}
}

func oneWorkerCannotRead(t *testing.T, fault *hostFault) {
	c := startViews(t, 3, 1<<30)
	c.views[0].fault.Store(fault)
	named := "worker worker-0:9203: " + fault.err.Error()
	if got := c.faults(true); !fault.onlyReads && !strings.Contains(got, named) {
		t.Errorf("before any read: %s", got)
	}
	time.Sleep(time.Minute)
	c.mustRead(0, viewFiles/2)
	if n := c.views[3].opens.Load(); n != 1 {
		t.Errorf("the leader sent %d requests, want one probe", n)
	}
	time.Sleep(10 * time.Second)
	if got := c.faults(false); !strings.Contains(got, named) {
		t.Errorf("after the reads: %s", got)
	}
	c.takeOpens()
	if c.mustRead(0, viewFiles/2); c.takeOpens() != 0 {
		t.Error("the substitutes have not cached the files")
	}
	c.views[0].fault.Store(nil)
	time.Sleep(20 * time.Second)
	c.takeOpens()
	if c.mustRead(viewFiles/2, viewFiles); c.views[0].opens.Load() == 0 || c.faults(true) != "[]" {
		t.Errorf("the repaired worker sent %d requests; faults: %s", c.views[0].opens.Load(), c.faults(true))
	}
}

func TestFailoverWithoutOneWay(t *testing.T) {
	for _, way := range []struct{ workers, readThrough int }{{2, 1 << 30}, {3, 0}} { // only the leader, only a worker
		synctest.Test(t, func(t *testing.T) {
			c := startViews(t, way.workers, int64(way.readThrough))
			c.views[0].fault.Store(&hostFault{err: syscall.EACCES})
			c.views[1].fault.Store(&hostFault{err: syscall.EACCES})
			c.mustRead(0, viewFiles)
		})
	}
}

func TestLoadsFailOver(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startViews(t, 3, 1<<30)
		c.views[0].fault.Store(&hostFault{err: syscall.EACCES})
		c.views[1].fault.Store(&hostFault{err: syscall.ENOENT, atMount: true})
		for i := range viewFiles / 2 {
			info, err := c.fs.Stat(t.Context(), fmt.Sprint("/", i), client.StatOptions{})
			if err = errors.Join(err, c.fs.Load(t.Context(), info, nil)); err != nil {
				t.Fatal(err)
			}
		}
		if job := c.load(); job.Status != "COMPLETED" || job.Files != viewFiles/2 {
			t.Errorf("%+v", job)
		}
	})
}

func TestNobodyCanReadTheSource(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startViews(t, 6, 1<<30)
		failAll := func(f hostFault) time.Time {
			f.onlyReads = true
			for _, v := range c.views {
				v.fault.Store(&f)
			}
			return time.Now()
		}
		for cause, want := range map[error]error{syscall.EACCES: syscall.EACCES, syscall.ENOENT: syscall.ESTALE} {
			began := failAll(hostFault{err: cause})
			if err, n := c.read(0), c.takeOpens(); !errors.Is(err, want) || n > 3 || time.Since(began) > time.Second {
				t.Errorf("%v: %v after %d requests and %v", cause, err, n, time.Since(began))
			}
			if job, n := c.load(), c.takeOpens(); job.Failed != viewFiles || n > 3*viewFiles {
				t.Errorf("%v: a load failed for %d files after %d requests", cause, job.Failed, n)
			}
			if got := c.faults(true); got != "[]" {
				t.Errorf("%v: a worker is blamed: %s", cause, got)
			}
		}
		const wait = 10 * time.Second // of each worker
		for _, probes := range []time.Duration{10 * time.Second, 0} {
			began := failAll(hostFault{err: syscall.EIO, after: wait})
			if err := c.read(1); !errors.Is(err, syscall.EIO) || time.Since(began) > wait+probes+time.Second {
				t.Errorf("an outage: %v after %v", err, time.Since(began))
			}
		}
	})
}

package rolestest

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"goosefs/internal/client"
	"goosefs/test/mem"
	"goosefs/ufs"
)

// hostView is a source as one host sees it.
type hostView struct {
	ufs.UFS
	fault atomic.Pointer[hostFault]
	opens atomic.Int64
	delay atomic.Int64 // of a read that succeeds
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
	ufs.Sleep(ctx, time.Duration(v.delay.Load()))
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
	log   outageLines
}

// outageLines counts the log lines about outages.
type outageLines struct{ begun, ended, detours atomic.Int64 }

func (l *outageLines) Write(p []byte) (int, error) {
	l.begun.Add(int64(bytes.Count(p, []byte("source keep failing"))))
	l.ended.Add(int64(bytes.Count(p, []byte("source no longer fail"))))
	l.detours.Add(int64(bytes.Count(p, []byte("is avoided")) + bytes.Count(p, []byte("by way of the leading master"))))
	return len(p), nil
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
	log := slog.New(slog.NewTextHandler(&c.log, nil))
	c.Cluster = Start(t, Options{Masters: 1, Workers: workers, Simulated: true, ReadThroughRate: readThrough, OpenUFS: c.views[workers].mount, Log: log})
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
	var faults []string
	for _, f := range h.Faults {
		faults = append(faults, fmt.Sprintf("{%s %s %s %s}", f.Kind, f.Subject, f.Problem, f.Remedy))
	}
	return fmt.Sprint(faults)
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

// unreachable is a firewall that rejects requests at once, or drops them so that they time out.
func unreachable(after time.Duration) *hostFault {
	errno := syscall.EIO
	if after > 0 {
		errno = syscall.ETIMEDOUT
	}
	return &hostFault{err: &ufs.Reason{Errno: errno, Text: "no route", Temporary: true}, after: after, onlyReads: true}
}

func (c *viewCluster) setFault(f *hostFault, hosts ...int) {
	for _, i := range hosts {
		c.views[i].fault.Store(f)
	}
}

// readAtOnce has many readers read the first files, and returns how long that took.
func (c *viewCluster) readAtOnce(readers, files int) time.Duration {
	var all sync.WaitGroup
	began := time.Now()
	for i := range readers {
		all.Go(func() {
			if err := c.read(i % files); err != nil {
				c.t.Error(err)
			}
		})
	}
	all.Wait()
	return time.Since(began)
}

func TestWaitingReadsLeaveAWorkerThatIsCutOff(t *testing.T) {
	for name, way := range map[string]struct {
		workers int
		cut     []int
	}{"one of three": {3, []int{0}}, "with the leader": {3, []int{0, 3}}, "the only one": {1, []int{0}}} {
		for _, after := range []time.Duration{0, 5 * time.Second} {
			t.Run(fmt.Sprint(name, " ", after), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					c := startViews(t, way.workers, 1<<30)
					c.setFault(unreachable(after), way.cut...)
					if took := c.readAtOnce(500, viewFiles/2); took > 10*time.Second {
						t.Errorf("the reads took %v", took)
					}
					if n := c.views[way.workers].opens.Load(); name == "one of three" && n > 1 {
						t.Errorf("the leader sent %d requests, want one probe", n)
					}
					time.Sleep(2 * time.Minute)
					if got := c.faults(false); !strings.Contains(got, "worker worker-0:9203: no route") {
						t.Errorf("faults: %s", got)
					}
					c.setFault(nil, way.cut...)
					time.Sleep(25 * time.Second)
					c.takeOpens()
					if c.mustRead(viewFiles/2, viewFiles); c.views[0].opens.Load() == 0 || c.faults(false) != "[]" {
						t.Errorf("the repaired worker sent %d requests; faults: %s", c.views[0].opens.Load(), c.faults(false))
					}
				})
			})
		}
	}
}

func TestLoadsWithAWorkerThatIsCutOff(t *testing.T) {
	for workers, within := range map[int]time.Duration{3: 10 * time.Second, 1: time.Minute} { // the only worker is waited for
		synctest.Test(t, func(t *testing.T) {
			c := startViews(t, workers, 1<<30)
			c.setFault(unreachable(0), 0)
			defer time.AfterFunc(40*time.Second, func() { c.setFault(nil, 0) }).Stop()
			began := time.Now()
			for i := range viewFiles {
				info, err := c.fs.Stat(t.Context(), fmt.Sprint("/", i), client.StatOptions{})
				if err = errors.Join(err, c.fs.Load(t.Context(), info, nil)); err != nil || time.Since(began) > within {
					t.Fatalf("%d workers: %v after %v", workers, err, time.Since(began))
				}
			}
		})
	}
}

func TestReadsWaitOutAnOutageOfAllHosts(t *testing.T) {
	for _, hosts := range [][]int{{0, 1}, {0, 1, 2, 3}} {
		for _, after := range []time.Duration{0, 5 * time.Second} {
			for _, ms := range []time.Duration{3100, 5100, 15000, 50000} { // the first two end during a probe
				t.Run(fmt.Sprint(len(hosts), after, ms*time.Millisecond), func(t *testing.T) {
					synctest.Test(t, func(t *testing.T) { waitOutOutage(t, hosts, unreachable(after), ms*time.Millisecond) })
				})
			}
		}
	}
}

func waitOutOutage(t *testing.T, hosts []int, fault *hostFault, length time.Duration) {
	c := startViews(t, len(hosts)-1, 1<<30)
	c.setFault(fault, hosts...)
	time.AfterFunc(length, func() { c.setFault(nil, hosts...) })
	const during = viewFiles - 8 // the ring is random, and each worker needs one of these files to meet the outage
	c.readAtOnce(2*during, during)
	c.mustRead(during, viewFiles)
	time.Sleep(15 * time.Second)
	if n := c.log.detours.Load(); n > 0 || c.faults(false) != "[]" {
		t.Errorf("%d detours; faults: %s", n, c.faults(false))
	}
	if begun, ended := c.log.begun.Load(), c.log.ended.Load(); length == 50*time.Second && (begun != int64(len(hosts)) || ended != begun) {
		t.Errorf("%d hosts logged the beginning, %d the end", begun, ended)
	}
}

func TestASlowSourceGetsNoProbes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startViews(t, 3, 1<<30)
		c.views[0].delay.Store(int64(20 * time.Second))
		c.readAtOnce(viewFiles, viewFiles)
		if n := c.takeOpens(); n != viewFiles || c.log.begun.Load() > 0 {
			t.Errorf("%d requests, %d outages", n, c.log.begun.Load())
		}
	})
}

func TestAnOutageEndsWithoutReaders(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startViews(t, 1, 1<<30)
		c.setFault(unreachable(0), 0, 1)
		ctx, cancel := context.WithTimeout(t.Context(), 6*time.Second)
		defer cancel()
		x, err := c.fs.Open(ctx, "/0")
		if err != nil {
			t.Fatal(err)
		}
		_, err = x.ReadAt(ctx, make([]byte, 1), 0)
		if x.Close(); err == nil || !strings.Contains(c.faults(false), "no route") {
			t.Errorf("during the outage: %v, faults: %s", err, c.faults(false))
		}
		time.Sleep(10 * time.Second)
		c.setFault(nil, 0, 1)
		if time.Sleep(8 * time.Second); c.faults(false) != "[]" {
			t.Errorf("afterwards: %s", c.faults(false))
		}
	})
}

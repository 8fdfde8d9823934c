package health

import (
	"strings"
	"testing"
	"time"

	"goosefs/internal/wire/clusterpb"
	"goosefs/metastore"
)

func problems(faults []*clusterpb.Fault) string {
	var lines []string
	for _, f := range faults {
		lines = append(lines, f.GetKind()+": "+f.GetProblem())
	}
	return strings.Join(lines, "\n")
}

func TestFaultsOfWorkers(t *testing.T) {
	sick := &clusterpb.WorkerHealth{
		Disks:   []*clusterpb.WorkerHealth_Disk{{Path: "/a", State: "hung", Detail: "why"}, {Path: "/b", State: "failed", Detail: "why", Spool: true}},
		Sources: []*clusterpb.WorkerHealth_Source{{MountId: 7, Failure: "refused"}},
	}
	workers := []*clusterpb.WorkerStatus{
		{Host: "well", Live: true}, {Host: "sick", Live: true, Health: sick},
		{Host: "silent", Live: true, Silent: true, LastContactMs: 11_000, Health: sick}, {Host: "lost", Health: sick},
	}
	got := problems(append(workerFaults(workers), sourceFaults([]metastore.Mount{{ID: 7, Path: "/m", UFS: "s3://b"}, {ID: 8}}, nil, workers)...))
	if want := `stalled_disk: Worker sick:0 has a hung disk at /a: why.
failed_spool: Worker sick:0 has a failed disk at /b: why.
silent_worker: Worker silent:0 is silent: it is connected, but its last report came 11s ago.
lost_worker: Worker lost:0 is lost: its last report came 0s ago.
source: The source of /m (s3://b) fails the reads of worker sick:0: refused.`; got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
}

func TestProxies(t *testing.T) {
	var p proxies
	now := time.Now()
	want := func(when, words string) {
		t.Helper()
		if got := problems(p.faults(now)); !strings.Contains(got, words) || words == "" && got != "" {
			t.Errorf("%s: %q", when, got)
		}
	}
	p.note(&clusterpb.ProxyReport{Address: "p:1", Faults: []*clusterpb.Fault{{Problem: "expires"}}}, now)
	want("it has a fault", "Proxy p:1: expires")
	if p.dismiss("p:1", now) {
		t.Error("a live proxy was dismissed")
	}
	now = now.Add(30 * time.Second)
	want("it has died", "Proxy p:1 is lost")
	p.note(&clusterpb.ProxyReport{Address: "p:1"}, now)
	want("it is back", "")
	p.note(&clusterpb.ProxyReport{Address: "p:1", Stopping: true}, now)
	p.note(&clusterpb.ProxyReport{Address: "p:2"}, now)
	now = now.Add(30 * time.Second)
	p.dismiss("p:2", now)
	want("one has stopped in order, and one was dismissed", "")
}

func TestFaultsOfCopies(t *testing.T) {
	a, b := &clusterpb.WorkerStatus{Host: "a", Live: true}, &clusterpb.WorkerStatus{Host: "b", Live: true}
	for _, c := range []struct {
		other  *clusterpb.WorkerStatus
		copies int
		short  int64
		want   string
	}{
		{b, 2, 0, ""},
		{&clusterpb.WorkerStatus{Host: "a"}, 2, 0, ""},
		{&clusterpb.WorkerStatus{Host: "b"}, 1, 0, ""},
		{&clusterpb.WorkerStatus{Host: "b", Live: true, Silent: true}, 2, 0, "few_copies: Pending files have one copy: of 2 hosts with workers, only a serves."},
		{b, 2, 3, "few_copies: 3 pending file(s) have too few copies, which workers are making up."},
	} {
		if got := problems(copyFaults([]*clusterpb.WorkerStatus{a, c.other}, c.copies, c.short)); got != c.want {
			t.Errorf("%v, %d copies: got %q, want %q", c.other, c.copies, got, c.want)
		}
	}
}

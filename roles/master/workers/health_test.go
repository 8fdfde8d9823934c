package workers

import (
	"maps"
	"testing"
	"time"

	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"
)

const healthFile = 1<<24 | wire.BlockMask

func healthReport(id int64, host string, changes ...*clusterpb.BlockChange) *clusterpb.WorkerReport {
	return &clusterpb.WorkerReport{WorkerId: id, Host: host, RpcPort: 9203, Changes: changes, Health: &clusterpb.WorkerHealth{ReportIntervalMs: 1000}}
}

func TestUnfitAndSilentWorkersComeLast(t *testing.T) {
	now := time.Now()
	r, one, two := New(time.Hour, 10, now), NewSession(), NewSession()
	held := &clusterpb.BlockChange{BlockId: wire.BlockID(healthFile, 0), Bytes: 10, Kept: true}
	want := func(when, first string, stranded int) {
		t.Helper()
		blocks, _ := r.Locate(healthFile, 10, 10, 10)
		if at := blocks[0]; at[0].Host != first || at[len(at)-1].Host != "w1" && first != "w1" || len(r.Stranded()) != stranded {
			t.Errorf("%s: %v, stranded %v", when, at, r.Stranded())
		}
	}
	r.Report(one, healthReport(1, "w1", held), now)
	r.Report(two, healthReport(2, "w2"), now)
	want("well", "w1", 0)

	hung := healthReport(1, "w1")
	hung.Health.Unfit, hung.Health.Disks = true, []*clusterpb.WorkerHealth_Disk{{State: "hung"}}
	r.Report(one, hung, now)
	want("hung", "w2", 1)
	r.Report(one, healthReport(1, "w1"), now)
	want("recovered", "w1", 0)

	now = now.Add(time.Minute)
	r.Report(two, healthReport(2, "w2"), now)
	r.DropLost(now)
	want("silent", "w2", 1)
	r.Settle([]int64{held.GetBlockId()})
	want("persisted", "w2", 0)
	r.Report(one, healthReport(1, "w1"), now)
	want("heard again", "w1", 0)
}

func TestWorkersThatAreNotExpectedBackAreNotListed(t *testing.T) {
	now := time.Now()
	for name, c := range map[string]struct {
		departure *clusterpb.Departure
		then      func(*Registry)
		lost      bool
	}{
		"killed":            {nil, func(*Registry) {}, true},
		"stopped":           {&clusterpb.Departure{Done: true}, func(*Registry) {}, true},
		"stopped too early": {&clusterpb.Departure{Dismissed: true}, func(*Registry) {}, true},
		"decommissioned":    {&clusterpb.Departure{Dismissed: true, Done: true}, func(*Registry) {}, false},
		"dismissed":         {nil, func(r *Registry) { r.Dismiss("w1:9203") }, false},
		"new disk":          {nil, func(r *Registry) { r.Report(NewSession(), healthReport(2, "w1"), now) }, false},
	} {
		r, s, report := New(time.Hour, 10, now), NewSession(), healthReport(1, "w1")
		report.Departure = c.departure
		r.Report(s, report, now)
		if r.Dismiss("w1") {
			t.Errorf("%s: a live worker was dismissed", name)
		}
		r.CloseSession(s)
		c.then(r)
		lost := false
		for _, w := range r.Status(now) {
			lost = lost || !w.GetLive()
		}
		if lost != c.lost {
			t.Errorf("%s: listed as lost: %v", name, lost)
		}
	}
}

func TestClonesAreListedWhileTheyAreRefused(t *testing.T) {
	r := &Registry{}
	r.mu.workers = map[int64]*worker{7: {id: 7, host: "w1", port: 9203, session: &Session{}}}
	report := func(id int64) error {
		return r.CheckUnique(&clusterpb.WorkerReport{WorkerId: id, Host: "w2", RpcPort: 9203})
	}
	if report(7) == nil || !maps.Equal(r.Clones(time.Now()), map[string]string{"w2:9203": "w1:9203"}) {
		t.Fatalf("a clone: %v", r.Clones(time.Now()))
	}
	if got := r.Clones(time.Now().Add(2 * refusedFor)); len(got) > 0 {
		t.Errorf("it has stopped: %v", got)
	}
	if report(7) == nil || report(8) != nil || len(r.Clones(time.Now())) > 0 {
		t.Errorf("it was formatted: %v", r.Clones(time.Now()))
	}
}

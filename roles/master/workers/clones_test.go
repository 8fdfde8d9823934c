package workers

import (
	"maps"
	"testing"
	"time"

	"goosefs/internal/wire/clusterpb"
)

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

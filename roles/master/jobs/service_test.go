package jobs

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"goosefs/metastore"
	"goosefs/roles/master/core"
	"goosefs/roles/master/writeback"
	"goosefs/test/wait"
)

// recordingLeader keeps the types of the commands that are proposed.
type recordingLeader struct {
	afterFirst func()

	mu       sync.Mutex
	proposed []string
}

func (r *recordingLeader) record(_ context.Context, c writeback.Command, _ ...string) (*metastore.Result, error) {
	r.mu.Lock()
	r.proposed = append(r.proposed, fmt.Sprintf("%T", c))
	first := len(r.proposed) == 1
	r.mu.Unlock()
	if first {
		r.afterFirst()
	}
	return &metastore.Result{}, nil
}

func (r *recordingLeader) commands() []string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clone(r.proposed)
}

// The periodic entry counts only the files before the cursor, so it would lower the final count.
func TestNoProgressIsLoggedDuringACancellation(t *testing.T) {
	leader := &recordingLeader{}
	s := New(&core.Core{Now: time.Now})
	s.record = leader.record
	l := newTreeJob(t.Context(), s, metastore.Job{ID: 1, Progress: metastore.JobProgress{Cursor: "/b"}})
	l.job.Progress.Cursor = "/a" // as last logged
	s.mu.begun = map[int64]*treeJob{1: l}
	var periodic sync.WaitGroup
	leader.afterFirst = func() {
		periodic.Go(l.advance)
		wait.For(100*time.Millisecond, func() bool { return len(leader.commands()) > 1 })
	}
	if err := s.endCanceled(t.Context(), 1); err != nil {
		t.Fatal(err)
	}
	periodic.Wait()
	if got := leader.commands(); !slices.Equal(got[:2], []string{"metastore.AdvanceJob", "metastore.EndJob"}) {
		t.Errorf("the log has %v", got)
	}
}

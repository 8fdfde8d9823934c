package writeback

import (
	"context"
	"errors"
	"slices"
	"sync"
	"testing"
	"testing/synctest"

	"goosefs/metastore"
)

// countingLeader notes how many steps each command has.
type countingLeader struct {
	Leader
	steps []int
}

func (l *countingLeader) Header() metastore.Header { return metastore.Header{} }

func (l *countingLeader) ProposeReserved(_ context.Context, c Command, _ ...string) (*metastore.Result, error) {
	l.steps = append(l.steps, len(c.(metastore.Advance).Steps))
	return &metastore.Result{}, nil
}

func TestWaitingStepsShareOneCommand(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store, err := metastore.Open(t.TempDir(), metastore.Options{})
		if err != nil {
			t.Fatal(err)
		}
		defer store.Close()
		ctx, cancel := context.WithCancel(t.Context())
		leader := &countingLeader{}
		j := newJournal(newStores(ctx, Options{Store: store, Leader: leader}), newLooks())
		var tries sync.WaitGroup
		for seq := range uint64(3) {
			tries.Go(func() {
				if err := j.advance(metastore.Step{Seq: seq + 1, Kind: metastore.Claim}); err != nil {
					t.Error(err)
				}
			})
		}
		synctest.Wait()
		go j.proposeSteps()
		if tries.Wait(); !slices.Equal(leader.steps, []int{3}) {
			t.Errorf("the commands have %v steps", leader.steps)
		}
		cancel()
		synctest.Wait()
		if err := j.advance(metastore.Step{}); !errors.Is(err, ErrNotLeading) {
			t.Errorf("after the leadership: %v", err)
		}
	})
}

package client

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// JournalState is what a surviving master knows of the journal of a master.
type JournalState int

// The states. The numbers are those of the wire.
const (
	JournalUnknown JournalState = iota // nobody answers at the master's address
	JournalGone                        // a master without that journal answers there
	JournalKept
)

// MasterJournal is the journal of one master.
type MasterJournal struct {
	JournalAddress string
	State          JournalState
	Last           uint64 // index of the last entry of a journal that is kept; 0: not known
}

// Recovery is a new start of a cluster that has lost a majority of its masters, from the one with the newest journal.
type Recovery struct {
	Survivor string          // where clients reach that master
	Journals []MasterJournal // the survivor's is the first
	Pending  int64           // changes that under file systems have yet to follow
	Parked   int64           // those of them that the recovery parks: renames and removals
	Began    time.Time       // see [Cluster.Recovered]; zero in a plan
}

// PlanRecovery says what [FS.Recover] would do, and changes nothing. It fails with EALREADY if the masters have or can elect a leader, and
// with EHOSTUNREACH if no master with a journal answers.
func (f *FS) PlanRecovery(ctx context.Context) (Recovery, error) {
	addrs := f.masters.addresses()
	plans, errs := make([]Recovery, len(addrs)), make([]error, len(addrs))
	var asking sync.WaitGroup
	for i, addr := range addrs {
		asking.Go(func() { plans[i], errs[i] = f.askRecovery(ctx, addr, clusterpb.RecoverRequest_PLAN) })
	}
	asking.Wait()
	if i := slices.IndexFunc(errs, func(err error) bool { return errors.Is(err, syscall.EALREADY) }); i >= 0 {
		return Recovery{}, errs[i]
	}
	if i := slices.Index(errs, nil); i >= 0 {
		if plans[i].Survivor != addrs[i] {
			return f.askRecovery(ctx, plans[i].Survivor, clusterpb.RecoverRequest_PLAN)
		}
		return plans[i], nil
	}
	if i := slices.IndexFunc(errs, func(err error) bool { return !errors.Is(err, syscall.EHOSTUNREACH) }); i >= 0 {
		return Recovery{}, errs[i]
	}
	return Recovery{}, noSurvivor(strings.Join(addrs, ", "))
}

// Recover has the survivor of a plan go on alone, and returns when that has begun. Changes that only other masters had are lost. Without
// force it fails with EBUSY unless every other master answers, so that no journal is unaccounted for.
func (f *FS) Recover(ctx context.Context, survivor string, force bool) (Recovery, error) {
	mode := clusterpb.RecoverRequest_IF_GONE
	if force {
		mode = clusterpb.RecoverRequest_FORCE
	}
	r, err := f.askRecovery(ctx, survivor, mode)
	if err == nil && r.Began.IsZero() {
		err = unreachable("recover", survivor, syscall.ESTALE, r.Survivor+" has a newer journal than "+survivor+": recover from that master")
	}
	return r, err
}

// recoveryWithin is how long a master may take to ask the others and to answer.
const recoveryWithin = 6 * time.Second

func (f *FS) askRecovery(ctx context.Context, addr string, mode clusterpb.RecoverRequest_Mode) (Recovery, error) {
	ctx, cancel := context.WithTimeout(ctx, recoveryWithin)
	defer cancel()
	plan, err := clusterpb.NewAdminClient(f.toMaster(addr)).Recover(ctx, &clusterpb.RecoverRequest{Mode: mode})
	switch {
	case wire.Unreached(err), status.Code(err) == codes.DeadlineExceeded:
		return Recovery{}, noSurvivor(addr)
	case err != nil:
		return Recovery{}, wire.FromStatus("recover", addr, err)
	}
	r := Recovery{Survivor: addr, Pending: plan.GetPending(), Parked: plan.GetParked(), Began: epochTime(plan.GetEpoch())}
	if plan.GetBetter() != "" {
		r.Survivor = plan.GetBetter()
	}
	for _, m := range plan.GetMembers() {
		r.Journals = append(r.Journals, MasterJournal{m.GetJournalAddress(), JournalState(m.GetJournal()), m.GetLast().GetIndex()})
	}
	return r, nil
}

func epochTime(epoch uint64) time.Time {
	if epoch == 0 {
		return time.Time{}
	}
	return millis(int64(epoch))
}

func noSurvivor(at string) error {
	return unreachable("recover", at, syscall.EHOSTUNREACH, "no master with a journal answers at "+at)
}

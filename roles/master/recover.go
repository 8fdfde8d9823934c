package master

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"goosefs/internal/retry"
	"goosefs/internal/wire/clusterpb"
	"goosefs/metastore"
	"goosefs/raftlog"
	"goosefs/roles/master/membership"
)

// When a majority of the masters is lost, a survivor can go on alone. It notes the order in its folder and starts again. Before it
// opens its journal it applies all of it, prepares the namespace for what may be lost, and becomes the only member of a new epoch.
// The cluster keeps its id, so workers keep their data. Masters with empty folders then join; old members are fenced (fence.go).

// ErrRestart is what [Master.Err] returns when the master has to be closed and started again with the same options: to recover, or
// because it is fenced.
var ErrRestart = errors.New("this master has to start again")

// recoverFile holds a recoveryOrder, in the journal's folder, until it is carried out. An empty one is an administrator's order to
// salvage the damaged journal of the only master, which cannot start and so cannot be asked.
const recoverFile = "RECOVER"

// recoveryOrder has all that is chosen for a recovery, so that a crash does not change it.
type recoveryOrder struct {
	Epoch, Member uint64
	Gap           metastore.Gap
	Salvage       bool `json:",omitempty"`
}

// Recover says what a recovery from this master would do, and begins it if asked to.
func (s *adminService) Recover(ctx context.Context, req *clusterpb.RecoverRequest) (*clusterpb.RecoveryPlan, error) {
	s.recovering.Lock()
	defer s.recovering.Unlock()
	plan, err := s.core.Quorum.PlanRecovery(ctx, req.GetMode(), s.fenced.Load)
	if err != nil {
		return nil, err
	}
	plan.Pending, plan.Parked = countPending(s.core.Store)
	if req.GetMode() == clusterpb.RecoverRequest_PLAN || plan.GetBetter() != "" {
		return plan, nil
	}
	var cached []int64
	for _, files := range s.core.Workers.FilesByWorker() {
		cached = append(cached, files...)
	}
	order, err := s.orderRecovery(s.core.Store, cached, false)
	if err != nil {
		return nil, err
	}
	plan.Epoch = order.Epoch
	s.log.Warn("recovering the cluster from this master alone", "mode", req.GetMode(), "pending", plan.GetPending(), "parked", plan.GetParked())
	s.wg.Go(func() {
		retry.For(s.ctx, s.options.Heartbeat) // for the answer to leave
		s.fail(ErrRestart)
	})
	return plan, nil
}

// countPending counts the changes in the write-back log, and those that a recovery parks.
func countPending(store *metastore.Store) (pending, parked int64) {
	for _, mount := range store.Mounts() {
		for _, r := range store.Records(mount.ID) {
			if r.IsChange() && r.Held == "" {
				if pending++; r.Destructive() {
					parked++
				}
			}
		}
	}
	return pending, parked
}

// orderRecovery chooses a recovery from store. cached are the ids of the files that workers hold.
func (m *Master) orderRecovery(store *metastore.Store, cached []int64, salvage bool) (order recoveryOrder, err error) {
	now := m.core.Now().UnixMilli()
	order = recoveryOrder{Epoch: max(m.core.Identity.Recovery.Epoch+1, uint64(max(now, 0))), Member: membership.RandomID(), Salvage: salvage}
	if order.Gap, err = store.PlanGap(cached, membership.RandomID(), now); err != nil {
		return order, err
	}
	text, err := json.Marshal(order)
	if err != nil {
		return order, err
	}
	return order, writeMarker(m.options.JournalDir, recoverFile, text)
}

// adviseOnDamage adds the remedy to the error of a damaged journal. Others may have joined a master whose properties name only itself.
func adviseOnDamage(o Options, err error) error {
	const rejoin = "goosefs fsadmin journal rejoin (empties this master's folders; it joins the other masters again)"
	switch {
	case !errors.Is(err, raftlog.ErrDamaged):
		return err
	case len(o.Masters) > 1:
		return fmt.Errorf("%w. Run: %s", err, rejoin)
	case o.SoleWorker: // the cluster is this process
		return fmt.Errorf("%w. To go on, %s", err, salvageAdvice(o))
	}
	return fmt.Errorf("%w. If this is the only master, %s. Otherwise run: %s", err, salvageAdvice(o), rejoin)
}

func salvageAdvice(o Options) string {
	return "create the empty file " + filepath.Join(o.JournalDir, recoverFile) + " and start again: it keeps what is intact, and logs what is lost"
}

// finishRecovery carries out the order in the journal's folder, if there is one. Journal and namespace are closed.
func (m *Master) finishRecovery() error {
	o := m.options
	path := filepath.Join(o.JournalDir, recoverFile)
	text, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	var order recoveryOrder
	salvage := len(text) == 0 && len(o.Masters) == 1
	if err := json.Unmarshal(text, &order); err != nil && !salvage {
		return membership.Refusal(syscall.EBADMSG, "%s is damaged (%v): remove it, start this master, and run goosefs fsadmin journal recover if no master leads", path, err)
	}
	store, err := metastore.Open(o.MetaDir, o.storeOptions())
	if err != nil {
		return err
	}
	if salvage {
		if order, err = m.orderRecovery(store, nil, true); err != nil {
			return errors.Join(err, store.Close())
		}
	}
	err = raftlog.Force(raftlog.Config{Dir: o.JournalDir, StateMachine: o.stateMachine(store), ReserveBytes: o.JournalReserve, BallastBytes: o.JournalBallast, Log: o.Log}, raftlog.Forced{
		Epoch: order.Epoch, Member: raftlog.Member{ID: order.Member, Address: m.self.Journal, Clients: m.self.Address},
		Salvage: order.Salvage, Amend: func() error { return store.MarkRecovered(order.Gap) },
	})
	if err = errors.Join(err, store.Close()); err != nil {
		return fmt.Errorf("recover: %w", err)
	}
	if m.core.Identity, _, err = raftlog.Inspect(o.JournalDir); err != nil {
		return err
	}
	m.core.Quorum.SetFolder(new(m.core.Identity))
	if err := os.Remove(path); err != nil {
		return err
	}
	return syncFolder(o.JournalDir)
}

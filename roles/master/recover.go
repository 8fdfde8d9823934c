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
	"time"

	"goosefs/internal/host"
	"goosefs/internal/retry"
	"goosefs/internal/wire/clusterpb"
	"goosefs/metastore"
	"goosefs/raftlog"
	"goosefs/roles/master/membership"
	"goosefs/roles/master/offline"
)

// When a majority of the masters is lost, a survivor can go on alone. It notes the order in its folder and starts again. Before it
// opens its journal it applies all of it, prepares the namespace for what may be lost, and becomes the only member of a new epoch.
// The cluster keeps its id, so workers keep their data. Masters with empty folders then join; old members are fenced ([Master.fence]).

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
		retry.Sleep(s.ctx, s.options.Heartbeat) // for the answer to leave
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
	return host.SyncDir(o.JournalDir)
}

// A recovery begins a new epoch of the cluster. Two old members that come back could still elect a leader among
// themselves. So a master that hears of a later epoch, from a master or from a worker, is fenced: it leaves a marker, stops at once,
// and never opens that journal again. A master that starts asks the others before it serves.

// fencedFile is the marker, in the journal's folder.
const fencedFile = "FENCED"

// fence ends all that this master does for its cluster.
func (m *Master) fence(witness string) {
	if m.fenced.Swap(true) {
		return
	}
	m.cancel()
	m.core.EndTerm()
	m.log.Error("this master is fenced: its cluster was recovered without it", "witness", witness)
	if err := writeMarker(m.options.JournalDir, fencedFile, []byte(witness+" knows of a recovery without this master\n")); err != nil {
		m.fail(fmt.Errorf("this master is fenced, and cannot note that: %w", err))
		return
	}
	m.fail(ErrRestart)
}

func (m *Master) loadFence() error {
	_, err := os.Stat(filepath.Join(m.options.JournalDir, fencedFile))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	m.fenced.Store(true)
	return err
}

// introduce meets all masters once, if this one has been away.
func (m *Master) introduce(mode membership.Mode) {
	defer close(m.introduced)
	if mode == membership.Resume {
		m.core.Quorum.Introduce(m.ctx)
	}
}

// unfenced waits for introduce, and says whether this master may serve.
func (m *Master) unfenced(ctx context.Context) bool {
	select {
	case <-m.introduced:
		return !m.fenced.Load()
	case <-ctx.Done():
		return false
	}
}

// leaveOldEpoch waits until the recovered cluster has a leader. Then it empties the folders of this fenced master, if the recovery has
// kept all that they hold. If not, they are the only record of lost changes, and an administrator decides.
func (m *Master) leaveOldEpoch(ctx context.Context) error {
	o, old := m.options, m.core.Identity
	last, err := raftlog.End(o.JournalDir)
	if err != nil {
		return err
	}
	recovery, found := m.core.Quorum.AwaitRecovery(ctx, old)
	if !found {
		return nil
	}
	if !membership.KeptAll(recovery, old.Recovery.Epoch, last) {
		return m.takeOutOfService("its cluster was recovered without it, and its journal may hold changes that were lost; goosefs readJournal shows them")
	}
	m.log.Warn("the recovered cluster has all of this master's journal: emptying its folders to join again")
	if err := os.RemoveAll(o.MetaDir); err != nil {
		return err
	}
	if err := raftlog.Format(o.JournalDir); err != nil {
		return err
	}
	m.core.Quorum.SetFolder(nil)
	m.fenced.Store(false)
	return nil
}

// writeMarker makes a file, whole or not at all, and durable.
func writeMarker(dir, name string, text []byte) error {
	path := filepath.Join(dir, name)
	f, err := os.OpenFile(path+".tmp", os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	_, err = f.Write(text)
	if err = errors.Join(err, f.Sync(), f.Close()); err != nil {
		return err
	}
	if err := os.Rename(f.Name(), path); err != nil {
		return err
	}
	return host.SyncDir(dir)
}

// SetAside has the stopped master of a journal folder begin its next start with empty folders, as one that has left its cluster must. What they hold is
// kept beside them, under the cluster's id.
func SetAside(journal, cluster string) error {
	if err := offline.OrderAside(journal, cluster, time.Now()); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

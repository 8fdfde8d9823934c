package master

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"goosefs/raftlog"
	"goosefs/roles/master/membership"
)

// A recovery (recover.go) begins a new epoch of the cluster. Two old members that come back could still elect a leader among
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
	return syncFolder(dir)
}

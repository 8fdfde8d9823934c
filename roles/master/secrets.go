package master

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"goosefs/metastore"
	"goosefs/roles/master/internal/sealing"
	"goosefs/roles/master/internal/writeback"
	"goosefs/secrets"
	"goosefs/wire/clusterpb"
)

// What a master does about secrets at rest. Package sealing says how they are stored.

// purgeState is about the rewriting of journal and database, after secrets were sealed.
type purgeState struct {
	running sync.Mutex
	failure atomic.Pointer[error] // of the last try; nil after success
}

// The pause after a purge that failed doubles from the first to the second.
const (
	purgePause     = 5 * time.Second
	purgePauseMost = time.Hour
)

// sealed returns a command with the secrets in it sealed. Commands that are not about mounts stay as they are.
func (m *Master) sealed(ctx context.Context, c command) (command, error) {
	switch c := c.(type) {
	case metastore.AddMount:
		s, err := m.sealMount(ctx, metastore.Mount{Path: c.Path, UFS: c.UFS, Options: c.Options, Secrets: c.Secrets}, metastore.Mount{})
		c.UFS, c.Options = s.UFS, s.Options
		return c, err
	case metastore.UpdateMount:
		var err error
		c.Options, err = m.sealOptions(ctx, clean(c.Path), c.Options, c.Secrets)
		return c, err
	case metastore.SetNamespace:
		var err error
		c.SetOptions, err = m.sealOptions(ctx, "/"+c.Name, c.SetOptions, c.Secrets)
		return c, err
	}
	return c, nil
}

// sealOptions seals new options of the mount at a path.
func (m *Master) sealOptions(ctx context.Context, at string, options map[string]string, secret []string) (map[string]string, error) {
	stored := m.store.MountAt(at)
	s, err := m.sealMount(ctx, metastore.Mount{Path: at, UFS: secrets.MaskURI(stored.UFS), Options: options, Secrets: slices.Concat(stored.Secrets, secret)}, stored)
	return s.Options, err
}

// sealMount gives a mount the form in which it is stored. During an upgrade that is the clear one, until sealStored comes to it.
func (m *Master) sealMount(ctx context.Context, mount, stored metastore.Mount) (metastore.Mount, error) {
	mount = m.keys.Keep(mount, stored)
	if !m.keys.Configured() || !m.keys.HasClear(mount) {
		return mount, nil
	}
	own, err := m.keys.Held()
	if err != nil {
		return mount, &metastore.Error{
			Text: fmt.Sprintf("cannot store the credentials of %s: master %s cannot read its key (%v); see goosefs fsadmin doctor masters", mount.Path, m.self.Address, err),
			Err:  pathErr("mount", mount.Path, syscall.EIO),
		}
	}
	if step := m.meetFormat(ctx, metastore.SealedFormat); step.refusal != "" {
		m.log.Warn("storing credentials in clear until all masters can encrypt them", "mount", mount.Path, "reason", step.refusal)
		return mount, nil
	}
	id, _ := sealing.ChooseKey(own, m.keyHolders())
	return m.keys.Seal(mount, id), nil
}

// keyHolders are the members, with what they last said of their keys.
func (m *Master) keyHolders() (members []sealing.Member) {
	me := &clusterpb.Peer{}
	m.tellKeys(me)
	known := map[uint64]*clusterpb.Peer{}
	for _, p := range m.quorum.Known() {
		known[p.GetMemberId()] = p
	}
	known[m.identity.ID] = me
	for _, s := range m.raft.Status().Members {
		p := known[s.ID]
		members = append(members, sealing.Member{
			ID: s.ID, Address: s.Address, Heard: p != nil, Keys: p.GetKeyIds(), Problem: p.GetKeyProblem(),
			MayLead: s.ID != m.identity.ID && s.Active && !s.Learner && !p.GetFull() && !p.GetSlow(),
		})
	}
	return members
}

// tellKeys says in p which keys this master has, and whether its purge fails.
func (m *Master) tellKeys(p *clusterpb.Peer) {
	var err error
	if p.KeyIds, err = m.keys.Held(); err != nil {
		p.KeyProblem = err.Error()
	}
	if err := m.purges.failure.Load(); err != nil {
		p.Problems = append(p.Problems, fmt.Sprintf("Master %s cannot rewrite its folders, which may still hold secrets in clear (%v). Make room there; it tries again.", m.self.Journal, *err))
	}
}

// locked are the mounts whose secrets this master cannot open.
func (m *Master) locked() (all []*sealing.LockedError) {
	for _, mount := range m.store.Mounts() {
		if _, err := m.keys.Open(mount); err != nil {
			all = append(all, err.(*sealing.LockedError))
		}
	}
	return all
}

// checkUnlocked refuses a change in a locked mount if its record depends on what the under file system can do. New bytes are taken, and wait.
func (m *Master) checkUnlocked(c writeback.Change) error {
	mount := m.store.MountAt(c.Path)
	if c.CacheOnly || mount.ID == 0 {
		return nil
	}
	if src := m.sources.entry(mount); src.locked != nil {
		switch c.Command(c.Header).(type) {
		case metastore.Rename, metastore.SetAttribute, metastore.CreateSymlink, metastore.Link:
			return src.failure(src.locked)
		}
	}
	return nil
}

// prepareSecrets comes before a leader serves. It is false if another master leads instead. A new cluster begins sealed, so that it has
// nothing to purge.
func (m *Master) prepareSecrets(ctx context.Context) bool {
	if m.yieldForKeys(ctx) {
		return false
	}
	if m.keys.Configured() && !m.rootReady() {
		m.meetFormat(ctx, metastore.SealedFormat)
		_ = m.sealStored(ctx) // keepSecrets tries again
	}
	for _, locked := range m.locked() {
		m.log.Error("a mount is locked", "mount", locked.Mount.Path, "err", locked)
	}
	return true
}

// yieldForKeys lets a master lead that has keys which this one lacks, and says whether it does.
func (m *Master) yieldForKeys(ctx context.Context) bool {
	used := m.keysInUse()
	lacking := m.keys.Lacks(used)
	if len(lacking) == 0 {
		return false
	}
	target := sealing.Successor(used, lacking, m.keyHolders())
	if target == 0 {
		return false
	}
	m.log.Warn("transferring leadership to another master", "reason", "it has a key for secrets that this one lacks", "master", m.quorum.JournalAddress(target))
	return m.raft.TransferLeadership(ctx, target) == nil
}

// keepSecrets follows the key file, and on a leader keeps the stored secrets sealed with its key.
func (m *Master) keepSecrets() {
	for changed := m.keys.Configured(); ; changed = m.keys.Reload() {
		if ids, err := m.keys.Held(); changed && err != nil {
			m.log.Error("cannot read the key for secrets; see goosefs fsadmin doctor masters", "property", sealing.Property, "err", err)
		} else if changed {
			m.log.Info("keys for secrets", "ids", ids)
		}
		if t, err := m.leads(); err == nil && !m.yieldForKeys(t.ctx) {
			if err := errors.Join(m.refillRoot(t.ctx), m.sealStored(t.ctx)); err != nil && t.ctx.Err() == nil {
				m.log.Debug("cannot seal the stored secrets yet", "err", err)
			}
		}
		if !pause(m.ctx, m.options.SecretsEvery) {
			return
		}
	}
}

// sealStored seals what is stored in clear or with another key, once all masters know the format and have the key. The first time it
// asks for a purge in any case: a mount that is gone may have left its secrets.
func (m *Master) sealStored(ctx context.Context) error {
	own, _ := m.keys.Held()
	if len(own) == 0 {
		return nil
	}
	id, everywhere := sealing.ChooseKey(own, m.keyHolders())
	if !everywhere || !m.knowFormat(metastore.SealedFormat) {
		return nil
	}
	if err := m.wantFormat(ctx, metastore.SealedFormat); err != nil { // from here on changes of mounts are counted
		return err
	}
	state, mounts := m.store.SecretsState()
	c := metastore.ReplaceSecrets{Header: m.head(nil), Seen: state.MountChanges, Purge: true}
	for _, mount := range mounts {
		if sealed, changed := m.keys.Reseal(mount, id); changed {
			c.Mounts = append(c.Mounts, sealed)
		}
		if len(c.Mounts) == sealBatch {
			break
		}
	}
	for _, k := range m.store.AccessKeys() {
		if sealed, changed := m.keys.SealAccessKey(k, id); changed {
			c.Keys = append(c.Keys, sealed)
		}
		if len(c.Keys) == sealBatch {
			break
		}
	}
	if state.Sealed && len(c.Mounts)+len(c.Keys) == 0 {
		return nil
	}
	_, err := m.propose(ctx, c)
	if err == nil {
		m.log.Info("the stored secrets are encrypted", "key", id, "mounts", len(c.Mounts))
	}
	return err
}

// sealBatch is how many mounts, and how many access keys, one command seals, so that it stays below the size of a log entry.
const sealBatch = 256

// refillRoot takes the secrets of a locked / from the configuration, if no master has their key.
func (m *Master) refillRoot(ctx context.Context) error {
	root := m.store.MountAt("/")
	if len(sealing.KeysOf(root)) == 0 {
		return nil
	}
	state, _ := m.store.SecretsState()
	root = m.store.MountAt("/") // not older than state
	_, err := m.keys.Open(root)
	locked, is := errors.AsType[*sealing.LockedError](err)
	if !is {
		return nil
	}
	members, lacking := m.keyHolders(), sealing.KeysOf(locked.Mount)
	held := func(o sealing.Member) bool {
		return slices.ContainsFunc(o.Keys, func(id string) bool { return slices.Contains(lacking, id) })
	}
	filled, changed := locked.Refill(metastore.Mount{UFS: m.options.RootUFS, Options: m.options.RootOptions})
	if !changed || !sealing.AllHeard(members) || slices.ContainsFunc(members, held) {
		return nil
	}
	return m.replaceSecrets(ctx, state, filled, root)
}

// unlock is the mounting of a locked mount once more, with its credentials. It is false if c is about no such mount.
func (s *fileService) unlock(ctx context.Context, c metastore.AddMount) (locked bool, err error) {
	for range unlockTries {
		if locked, err = s.tryUnlock(ctx, c); errnoOf(err) != syscall.ESTALE {
			break
		}
	}
	return locked, err
}

// unlockTries is for other mounts that change meanwhile: after a restore, the root and the rest get their credentials at the same time.
const unlockTries = 8

func (s *fileService) tryUnlock(ctx context.Context, c metastore.AddMount) (bool, error) {
	state, _ := s.store.SecretsState()
	stored := s.store.MountAt(clean(c.Path))
	m, locked := s.keys.Open(stored)
	if locked == nil || m.Path != clean(c.Path) || trimSlash(secrets.MaskURI(m.UFS)) != trimSlash(secrets.MaskURI(c.UFS)) {
		return false, nil
	}
	if before, _, after, has := secrets.CutPassword(m.UFS); has {
		_, password, _, _ := secrets.CutPassword(c.UFS)
		m.UFS = before + password + after
	}
	m.Secrets = slices.Concat(m.Secrets, c.Secrets)
	options := merged(m.Options, c.Options)
	if err := checkPins(m, options); err != nil {
		return true, err
	}
	m.Options = options
	if _, _, err := s.probe(ctx, metastore.AddMount{Path: m.Path, UFS: m.UFS, Options: m.Options}); err != nil {
		return true, err
	}
	return true, s.replaceSecrets(ctx, state, m, stored)
}

// replaceSecrets stores a mount with other secrets, unless any mount has changed since state.
func (m *Master) replaceSecrets(ctx context.Context, state metastore.SecretsState, mount, stored metastore.Mount) error {
	sealed, err := m.sealMount(ctx, mount, stored)
	if err == nil {
		_, err = m.propose(ctx, metastore.ReplaceSecrets{Header: m.head(nil), Seen: state.MountChanges, Mounts: []metastore.Mount{sealed}}, mount.Path)
	}
	return err
}

// keepPurged purges whenever the state asks for it.
func (m *Master) keepPurged() {
	for wait, failures := m.options.SecretsEvery, 0; pause(m.ctx, wait); {
		err := m.purge(m.ctx)
		if err == nil || m.ctx.Err() != nil {
			wait, failures = m.options.SecretsEvery, 0
			continue
		}
		wait, failures = min(purgePause<<min(failures, 16), purgePauseMost), failures+1
		m.log.Error("cannot remove earlier forms of secrets from the disk", "retry", wait, "err", err)
	}
}

// purge rewrites journal and database, if they may hold secrets in an earlier form. The database comes last: it says that both are done.
func (m *Master) purge(ctx context.Context) error {
	m.purges.running.Lock()
	defer m.purges.running.Unlock()
	if state, _ := m.store.SecretsState(); m.store.Purged() < state.Purges {
		err := m.raft.Rewrite(ctx)
		if err == nil {
			err = m.store.Rewrite(ctx, state.Purges)
		}
		if err != nil {
			m.purges.failure.Store(&err)
			return err
		}
		m.log.Info("rewrote journal and namespace: earlier forms of secrets are gone from them, but not from older backups")
	}
	m.purges.failure.Store(nil)
	return nil
}

// secretProblems are what is wrong with keys and secrets, a line each.
func (m *Master) secretProblems() []string {
	lines := sealing.Problems(m.keysInUse(), m.keyHolders())
	if m.currentTerm() != nil {
		for _, locked := range m.locked() {
			lines = append(lines, locked.Error())
		}
	}
	return lines
}

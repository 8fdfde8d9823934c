package master

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"goosefs/internal/retry"
	"goosefs/internal/secrets"
	"goosefs/internal/wire/auth"
	"goosefs/internal/wire/clusterpb"
	"goosefs/metastore"
	"goosefs/roles/master/core"
	"goosefs/roles/master/sources"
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

// tellKeys says in p which keys this master has, and whether its purge fails.
func (m *Master) tellKeys(p *clusterpb.Peer) {
	m.core.Keys.Describe(p)
	if err := m.purges.failure.Load(); err != nil {
		p.Problems = append(p.Problems, fmt.Sprintf("Master %s cannot rewrite its folders, which may still hold secrets in clear (%v). Make room there; it tries again.", m.self.Journal, *err))
	}
}

// lockedMounts are the mounts whose secrets this master cannot open.
func lockedMounts(co *core.Core) (all []*sources.LockedError) {
	for _, mount := range co.Store.Mounts() {
		if _, err := co.Keys.Open(mount); err != nil {
			all = append(all, err.(*sources.LockedError))
		}
	}
	return all
}

// keysWait is how long the leader of a new cluster waits for the other members to tell their keys.
const keysWait = 10 * time.Second

// prepareSecrets comes before a leader serves. It is false if another master leads instead. A new cluster begins sealed, so that it has
// nothing to purge.
func prepareSecrets(ctx context.Context, co *core.Core) bool {
	if yieldForKeys(ctx, co) {
		return false
	}
	if co.Keys.Configured() && !rootReady(co) {
		for began := time.Now(); !sources.AllHeard(co.KeyHolders()) && time.Since(began) < keysWait; {
			if !retry.Sleep(ctx, co.Options.Heartbeat) {
				return false
			}
		}
		_ = sealStored(ctx, co) // keepSecrets tries again
	}
	for _, locked := range lockedMounts(co) {
		co.Log.Error("a mount is locked", "mount", locked.Mount.Path, "err", locked)
	}
	return true
}

// yieldForKeys lets a master lead that has keys which this one lacks, and says whether it does.
func yieldForKeys(ctx context.Context, co *core.Core) bool {
	used := keysInUse(co)
	lacking := co.Keys.Lacks(used)
	if len(lacking) == 0 {
		return false
	}
	target := sources.Successor(used, lacking, co.KeyHolders())
	if target == 0 {
		return false
	}
	co.Log.Warn("transferring leadership to another master", "reason", "it has a key for secrets that this one lacks", "master", co.Quorum.JournalAddress(target))
	return co.Raft.TransferLeadership(ctx, target) == nil
}

// keepSecrets follows the key file, and on a leader keeps the stored secrets sealed with its key.
func (m *Master) keepSecrets() {
	for changed := m.core.Keys.Configured(); ; changed = m.core.Keys.Reload() {
		if ids, err := m.core.Keys.Held(); changed && err != nil {
			m.log.Error("cannot read the key for secrets; see goosefs fsadmin doctor masters", "property", sources.SealingProperty, "err", err)
		} else if changed {
			m.log.Info("keys for secrets", "ids", ids)
		}
		if t, err := m.core.Leads(); err == nil && !yieldForKeys(t.Ctx, m.core) {
			if err := errors.Join(m.refillRoot(t.Ctx), sealStored(t.Ctx, m.core)); err != nil && t.Ctx.Err() == nil {
				m.log.Debug("cannot seal the stored secrets yet", "err", err)
			}
		}
		if !retry.Sleep(m.ctx, m.options.SecretsEvery) {
			return
		}
	}
}

// sealStored seals what is stored in clear or with another key, once all masters have the key. The first time it
// asks for a purge in any case: a mount that is gone may have left its secrets.
func sealStored(ctx context.Context, co *core.Core) error {
	own, _ := co.Keys.Held()
	if len(own) == 0 {
		return nil
	}
	id, everywhere := sources.ChooseKey(own, co.KeyHolders())
	if !everywhere {
		return nil
	}
	state, mounts := co.Store.SecretsState()
	c := metastore.ReplaceSecrets{Header: co.Header(), Seen: state.MountChanges, Purge: true}
	for _, mount := range mounts {
		if sealed, changed := co.Keys.Reseal(mount, id); changed {
			c.Mounts = append(c.Mounts, sealed)
		}
		if len(c.Mounts) == sealBatch {
			break
		}
	}
	for _, k := range co.Store.AccessKeys() {
		if sealed, changed := co.Keys.SealAccessKey(k, id); changed {
			c.Keys = append(c.Keys, sealed)
		}
		if len(c.Keys) == sealBatch {
			break
		}
	}
	if state.Sealed && len(c.Mounts)+len(c.Keys) == 0 {
		return nil
	}
	_, err := co.Propose(ctx, c)
	if err == nil {
		co.Log.Info("the stored secrets are encrypted", "key", id, "mounts", len(c.Mounts))
	}
	return err
}

// sealBatch is how many mounts, and how many access keys, one command seals, so that it stays below the size of a log entry.
const sealBatch = 256

// refillRoot takes the secrets of a locked / from the configuration, if no master has their key.
func (m *Master) refillRoot(ctx context.Context) error {
	root := m.core.Store.MountAt("/")
	if len(sources.KeysOf(root)) == 0 {
		return nil
	}
	state, _ := m.core.Store.SecretsState()
	root = m.core.Store.MountAt("/") // not older than state
	_, err := m.core.Keys.Open(root)
	locked, is := errors.AsType[*sources.LockedError](err)
	if !is {
		return nil
	}
	members, lacking := m.core.KeyHolders(), sources.KeysOf(locked.Mount)
	held := func(o sources.SealingMember) bool {
		return slices.ContainsFunc(o.Keys, func(id string) bool { return slices.Contains(lacking, id) })
	}
	filled, changed := locked.Refill(metastore.Mount{UFS: m.options.RootUFS, Options: m.options.RootOptions})
	if !changed || !sources.AllHeard(members) || slices.ContainsFunc(members, held) {
		return nil
	}
	return replaceSecrets(ctx, m.core, state, filled, root)
}

// unlock is the mounting of a locked mount once more, with its credentials. It is false if c is about no such mount.
func (s *fileService) unlock(ctx context.Context, c metastore.AddMount) (locked bool, err error) {
	for range unlockTries {
		if locked, err = s.tryUnlock(ctx, c); metastore.ErrnoOf(err) != syscall.ESTALE {
			break
		}
	}
	return locked, err
}

// unlockTries is for other mounts that change meanwhile: after a restore, the root and the rest get their credentials at the same time.
const unlockTries = 8

func (s *fileService) tryUnlock(ctx context.Context, c metastore.AddMount) (bool, error) {
	state, _ := s.core.Store.SecretsState()
	stored := s.core.Store.MountAt(path.Clean(c.Path))
	m, locked := s.core.Keys.Open(stored)
	if locked == nil || m.Path != path.Clean(c.Path) || core.TrimSlash(secrets.MaskURI(m.UFS)) != core.TrimSlash(secrets.MaskURI(c.UFS)) {
		return false, nil
	}
	if before, _, after, has := secrets.CutPassword(m.UFS); has {
		_, password, _, _ := secrets.CutPassword(c.UFS)
		m.UFS = before + password + after
	}
	m.Secrets = slices.Concat(m.Secrets, c.Secrets)
	options := sources.Merged(m.Options, c.Options)
	if err := checkPins(m, options); err != nil {
		return true, err
	}
	m.Options = options
	if _, _, err := s.probe(ctx, metastore.AddMount{Path: m.Path, UFS: m.UFS, Options: m.Options}); err != nil {
		return true, err
	}
	return true, replaceSecrets(ctx, s.core, state, m, stored)
}

// replaceSecrets stores a mount with other secrets, unless any mount has changed since state.
func replaceSecrets(ctx context.Context, co *core.Core, state metastore.SecretsState, mount, stored metastore.Mount) error {
	sealed, err := co.SealMount(mount, stored)
	if err == nil {
		_, err = co.Propose(ctx, metastore.ReplaceSecrets{Header: co.Header(), Seen: state.MountChanges, Mounts: []metastore.Mount{sealed}}, mount.Path)
	}
	return err
}

// keepPurged purges whenever the state asks for it.
func (m *Master) keepPurged() {
	for wait, failures := m.options.SecretsEvery, 0; retry.Sleep(m.ctx, wait); {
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
	if state, _ := m.core.Store.SecretsState(); m.core.Store.Purged() < state.Purges {
		err := m.core.Raft.Rewrite(ctx)
		if err == nil {
			err = m.core.Store.Rewrite(ctx, state.Purges)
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
func secretProblems(co *core.Core) []string {
	lines := sources.SealingProblems(keysInUse(co), co.KeyHolders())
	if co.CurrentTerm() != nil {
		for _, locked := range lockedMounts(co) {
			lines = append(lines, locked.Error())
		}
	}
	return lines
}

// accessKeysService keeps the keys of S3 clients. Their secrets are sealed like those of mounts.
type accessKeysService struct {
	clusterpb.UnimplementedAccessKeysServer
	core    *core.Core
	revoked func(ctx context.Context, id string) // is told of each key that is removed
}

// How long the secret of an access key may be.
const (
	leastSecret = 16
	mostSecret  = 128
)

// IssueAccessKey stores a key that the caller has made.
func (s *accessKeysService) IssueAccessKey(ctx context.Context, req *clusterpb.IssueAccessKeyRequest) (*clusterpb.ObjectsReply, error) {
	if _, err := s.core.Leads(); err != nil {
		return nil, err
	}
	k := metastore.AccessKey{ID: req.GetKey().GetId(), User: req.GetKey().GetUser(), Secret: req.GetKey().GetSecret()}
	if err := auth.CheckUser(k.User); err != nil {
		return nil, metastore.NewError("issue", "", syscall.EINVAL, "%.64q cannot be a user: %v", k.User, err)
	}
	if len(k.Secret) < leastSecret || len(k.Secret) > mostSecret || secrets.HoldsSealed(k.Secret) {
		return nil, metastore.NewError("issue", "", syscall.EINVAL, "The secret of an access key has %d to %d bytes, and is not encrypted", leastSecret, mostSecret)
	}
	if s.core.Keys.Configured() {
		own, err := s.core.Keys.Held()
		if err != nil {
			return nil, metastore.NewError("issue", "", syscall.EIO, "cannot store the secret: master %s cannot read its key (%v); see goosefs fsadmin doctor masters", s.core.Options.Address, err)
		}
		id, _ := sources.ChooseKey(own, s.core.KeyHolders())
		k, _ = s.core.Keys.SealAccessKey(k, id)
	}
	_, err := s.core.Propose(ctx, metastore.AddAccessKey{Header: core.WithOperation(s.core.Header(), req.GetOperation()), Key: k})
	return &clusterpb.ObjectsReply{}, err
}

// ListAccessKeys lists all keys, without their secrets.
func (s *accessKeysService) ListAccessKeys(ctx context.Context, _ *clusterpb.ListAccessKeysRequest) (*clusterpb.AccessKeyList, error) {
	if err := s.core.Confirm(ctx); err != nil {
		return nil, err
	}
	list := &clusterpb.AccessKeyList{}
	for _, k := range s.core.Store.AccessKeys() {
		list.Keys = append(list.Keys, &clusterpb.AccessKey{Id: k.ID, User: k.User, CreatedMs: k.Created})
	}
	return list, nil
}

// RevokeAccessKey removes a key.
func (s *accessKeysService) RevokeAccessKey(ctx context.Context, req *clusterpb.AccessKeyRequest) (*clusterpb.ObjectsReply, error) {
	c := metastore.RemoveAccessKey{Header: core.WithOperation(s.core.Header(), req.GetOperation()), ID: req.GetId()}
	err := s.core.Confirm(ctx)
	if err == nil && !s.core.Applied(c.OpID) {
		_, err = s.core.Store.AccessKey(c.ID) // a mistyped id must not raise the format
	}
	if err == nil {
		_, err = s.core.ProposeReserved(ctx, c) // also on a full disk
	}
	if err == nil {
		s.revoked(ctx, c.ID)
	}
	return &clusterpb.ObjectsReply{}, err
}

// FindAccessKey tells a proxy the user and the secret of a key.
func (s *accessKeysService) FindAccessKey(ctx context.Context, req *clusterpb.AccessKeyRequest) (*clusterpb.AccessKey, error) {
	if err := s.core.Confirm(ctx); err != nil {
		return nil, err
	}
	k, err := s.core.Store.AccessKey(req.GetId())
	if err != nil {
		return nil, err
	}
	k, opened := s.core.Keys.OpenAccessKey(k)
	if !opened {
		return nil, metastore.NewError("accesskey", k.ID, syscall.ENOENT, "The secret of the access key %s is encrypted with a key that the leading master does not have. "+
			"Add that key to the file that %s names, or issue another access key", k.ID, sources.SealingProperty)
	}
	return &clusterpb.AccessKey{Id: k.ID, User: k.User, Secret: k.Secret, CreatedMs: k.Created}, nil
}

// keysInUse are the ids of the keys that stored secrets are sealed with.
func keysInUse(co *core.Core) []string {
	return sources.KeysInUse(co.Store.Mounts(), co.Store.AccessKeys())
}

package metastore

import (
	"maps"
	"slices"
	"syscall"

	"goosefs/internal/secrets"
	"goosefs/metastore/metapb"
)

// The leader seals the secrets of mounts before a command enters the log. To the store they are texts like others, so members need no
// key to apply the log.

// ReplaceSecrets gives mounts and access keys their secrets in another form: sealed, sealed with another key, or given again. It is refused with ESTALE
// if any of them has changed since [Store.SecretsState] returned Seen.
type ReplaceSecrets struct {
	Header
	Seen   uint64
	Mounts []Mount     // Path, UFS, Options and Secrets count. UFS may differ only in its password
	Keys   []AccessKey // ID and Secret count
	// Purge says that earlier forms of all secrets must leave the disks. See [SecretsState].
	Purge bool
}

// Encode is the command as the log holds it.
func (c ReplaceSecrets) Encode() []byte { return encode(c) }

func (c ReplaceSecrets) name() string { return "replacesecrets" }

func (c ReplaceSecrets) fill(m *metapb.Command) {
	body := &metapb.ReplaceSecrets{Seen: c.Seen, Purge: c.Purge}
	for _, mount := range c.Mounts {
		body.Mounts = append(body.Mounts, &metapb.MountSecrets{Path: mount.Path, Ufs: mount.UFS, Options: optionPairs(mount.Options), Secrets: mount.Secrets})
	}
	for _, k := range c.Keys {
		body.Keys = append(body.Keys, k.record())
	}
	m.Body = &metapb.Command_ReplaceSecrets{ReplaceSecrets: body}
}

func replaceSecretsOf(h Header, m *metapb.ReplaceSecrets) ReplaceSecrets {
	c := ReplaceSecrets{Header: h, Seen: m.Seen, Purge: m.Purge}
	for _, mount := range m.Mounts {
		c.Mounts = append(c.Mounts, Mount{Path: mount.Path, UFS: mount.Ufs, Options: optionsOf(mount.Options), Secrets: mount.Secrets})
	}
	for _, k := range m.Keys {
		c.Keys = append(c.Keys, accessKeyOf(k))
	}
	return c
}

func (c ReplaceSecrets) apply(t *tree) (*Result, error) {
	st := &t.s.mu.state
	if c.Seen != st.secrets.MountChanges {
		return nil, errorf(c.name(), "/", syscall.ESTALE, "A mount has changed meanwhile; try again")
	}
	for _, given := range c.Mounts {
		if m, ok := t.s.mu.mounts[given.Path]; !ok || secrets.MaskURI(m.UFS) != secrets.MaskURI(given.UFS) {
			return nil, errorf(c.name(), given.Path, syscall.EINVAL, "%s is not a mount point of %s", given.Path, secrets.MaskURI(given.UFS))
		}
	}
	for _, given := range c.Mounts {
		m := t.s.mu.mounts[given.Path]
		m.UFS, m.Options, m.Secrets = given.UFS, given.Options, secretsAmong(given.Options, slices.Concat(m.Secrets, given.Secrets))
		t.setMount(m)
	}
	for _, given := range c.Keys {
		if k, known := t.accessKey(given.ID); known {
			k.Secret = given.Secret
			t.setAccessKey(k)
		}
	}
	if c.Purge {
		st.secrets.Sealed = true
		if st.nextMount > 1 || len(c.Keys) > 0 { // else there has never been a secret
			t.forgetSecretsOfOps()
			st.secrets.Purges++
		}
	}
	return &Result{}, nil
}

// forgetSecretsOfOps takes options and passwords out of the remembered results of commands about mounts.
func (t *tree) forgetSecretsOfOps() {
	for key, raw := range t.scan(string(rune(ops)), "") {
		var r metapb.OpRecord
		unmarshal(raw, &r)
		if m := r.GetResult().GetMount(); m != nil {
			m.Ufs, m.Options, m.Secrets = secrets.MaskURI(m.Ufs), nil, nil
			t.put(key, marshal(&r))
		}
	}
}

// SecretsState says how far the secrets of a namespace are sealed.
type SecretsState struct {
	MountChanges uint64 // counts them, and those of access keys
	Sealed       bool   // a ReplaceSecrets with Purge was applied
	// Purges counts the commands after which each member has to rewrite its log and its database, see [Store.Rewrite].
	Purges uint64
}

// SecretsState returns the state, and the mounts that belong to it, by path.
func (s *Store) SecretsState() (SecretsState, []Mount) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	var all []Mount
	for _, at := range slices.Sorted(maps.Keys(s.mu.mounts)) {
		all = append(all, s.mu.mounts[at])
	}
	return s.mu.state.secrets, all
}

func (t *tree) countMountChange() {
	if st := &t.s.mu.state; st.format >= sealedFormat {
		st.secrets.MountChanges++
	}
}

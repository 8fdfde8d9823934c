package sources

import (
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"strings"
	"sync"
	"syscall"

	"goosefs/internal/conf"
	"goosefs/internal/secrets"
	"goosefs/internal/wire/clusterpb"
	"goosefs/metastore"
)

// SealingProperty names the key file.
const SealingProperty = "goosefs.master.secrets.key.file"

// Keyring is the keys of one master. They keep the secrets of mounts encrypted in what masters store: the values of secret options, and
// passwords in URIs.
//
// The leader seals a secret before its command enters the log, and opens it when it uses the mount. The log, the database and backups
// have only the sealed form, and no member needs a key to apply the log. A sealed secret is bound to the URI of its mount and the name
// of its option. A mount with a secret that does not open is locked: its under file system is not used until the key is back, or the
// secret is given again.
type Keyring struct {
	path        string   // empty: secrets are stored in clear
	secretNames sync.Map // option → bool; conf.IsSecret is slow

	mu struct {
		sync.RWMutex
		file []string // ids of the keys that the file has now
		err  error    // why it has none
		// all that the file has had since the start. So one that is replaced while the master runs costs no secret.
		all secrets.Keys
	}
}

// NewKeyring reads the keys in a file. [Keyring.Held] says whether that failed.
func NewKeyring(path string) *Keyring {
	r := &Keyring{path: path}
	r.Reload()
	return r
}

// Configured says whether secrets are to be sealed.
func (r *Keyring) Configured() bool { return r.path != "" }

// Reload reads the file again, and says whether it has other keys.
func (r *Keyring) Reload() (changed bool) {
	if !r.Configured() {
		return false
	}
	keys, err := secrets.ReadKeys(r.path)
	r.mu.Lock()
	defer r.mu.Unlock()
	changed = !slices.Equal(keys.IDs(), r.mu.file)
	r.mu.file, r.mu.err, r.mu.all = keys.IDs(), err, keys.And(r.mu.all)
	return changed
}

// Held returns the ids of the keys in the file, or why it cannot be read.
func (r *Keyring) Held() (ids []string, err error) {
	r.mu.RLock()
	defer r.mu.RUnlock()
	return r.mu.file, r.mu.err
}

// Describe says in p which keys this master has.
func (r *Keyring) Describe(p *clusterpb.Peer) {
	var err error
	if p.KeyIds, err = r.Held(); err != nil {
		p.KeyProblem = err.Error()
	}
}

// Lacks returns those of some keys that this master cannot open with.
func (r *Keyring) Lacks(ids []string) []string { return SealingMember{Keys: r.keys().IDs()}.lacks(ids) }

func (r *Keyring) keys() secrets.Keys {
	r.mu.RLock()
	defer r.mu.RUnlock()
	return r.mu.all
}

func (r *Keyring) secretName(option string) bool {
	is, known := r.secretNames.Load(option)
	if !known {
		is = conf.IsSecret(option)
		r.secretNames.Store(option, is)
	}
	return is.(bool)
}

// uriField stands for the URI of a mount among the names of its options.
const uriField = "\x00uri"

// fields are the texts of a mount that may hold a secret, by name.
func fields(m metastore.Mount) map[string]string {
	all := make(map[string]string, len(m.Options)+1)
	maps.Copy(all, m.Options)
	all[uriField] = m.UFS
	return all
}

// mapped returns the mount with each of its fields changed.
func mapped(m metastore.Mount, change func(name, text string) string) metastore.Mount {
	m.UFS, m.Options = change(uriField, m.UFS), maps.Clone(m.Options)
	for name, text := range m.Options {
		m.Options[name] = change(name, text)
	}
	return m
}

// purpose is what a secret is bound to.
func purpose(m metastore.Mount, name string) string { return secrets.MaskURI(m.UFS) + "\x00" + name }

// cutSealed cuts a text around its sealed part.
func cutSealed(text string) (before, sealed, after string, found bool) {
	if _, is := secrets.SealedWith(text); is {
		return "", text, "", true
	}
	before, sealed, after, _ = secrets.CutPassword(text)
	_, found = secrets.SealedWith(sealed)
	return before, sealed, after, found
}

// open returns the clear form of a field; the field itself if it does not open.
func open(keys secrets.Keys, text, purpose string) string {
	if before, sealed, after, found := cutSealed(text); found {
		if secret, ok := keys.Open(sealed, purpose); ok {
			return before + secret + after
		}
	}
	return text
}

// Open returns a mount with its secrets in clear. If it is locked, those that do not open stay sealed, and the error is a [*LockedError].
func (r *Keyring) Open(m metastore.Mount) (metastore.Mount, error) {
	if len(KeysOf(m)) == 0 {
		return m, nil
	}
	keys := r.keys()
	opened := mapped(m, func(name, text string) string { return open(keys, text, purpose(m, name)) })
	if len(KeysOf(opened)) > 0 {
		return opened, &LockedError{opened}
	}
	return opened, nil
}

// KeysOf returns the ids of the keys that the secrets of some mounts are sealed with, sorted.
func KeysOf(mounts ...metastore.Mount) (ids []string) {
	note := func(text string) {
		if _, sealed, _, found := cutSealed(text); found {
			id, _ := secrets.SealedWith(sealed)
			ids = append(ids, id)
		}
	}
	for _, m := range mounts {
		note(m.UFS)
		for _, text := range m.Options {
			note(text)
		}
	}
	slices.Sort(ids)
	return slices.Compact(ids)
}

// cutClear cuts a field around a secret that is in clear.
func (r *Keyring) cutClear(m metastore.Mount, name, text string) (before, secret, after string, found bool) {
	switch {
	case secrets.HoldsSealed(text):
		return "", "", "", false
	case name != uriField && (slices.Contains(m.Secrets, name) || r.secretName(name)):
		return "", text, "", text != ""
	}
	before, secret, after, _ = secrets.CutPassword(text)
	return before, secret, after, secret != ""
}

// HasClear says whether a mount has a secret that is not sealed.
func (r *Keyring) HasClear(m metastore.Mount) bool {
	for name, text := range fields(m) {
		if _, _, _, found := r.cutClear(m, name, text); found {
			return true
		}
	}
	return false
}

// Keep returns m with the sealed forms that stored has of the same secrets. So a mount does not change when it is told what it has.
func (r *Keyring) Keep(m, stored metastore.Mount) metastore.Mount {
	keys, had := r.keys(), fields(stored)
	return mapped(m, func(name, text string) string {
		if old := had[name]; secrets.HoldsSealed(old) && open(keys, old, purpose(m, name)) == text {
			return old
		}
		return text
	})
}

// Seal returns a mount with its clear secrets sealed with the key id, which [Keyring.Held] has returned.
func (r *Keyring) Seal(m metastore.Mount, id string) metastore.Mount {
	keys := r.keys()
	return mapped(m, func(name, text string) string {
		before, secret, after, found := r.cutClear(m, name, text)
		if !found {
			return text
		}
		sealed, ok := keys.Seal(id, secret, purpose(m, name))
		if !ok {
			panic("sealing: no key " + id) // a keyring forgets none
		}
		return before + sealed + after
	})
}

// Reseal returns a mount with all secrets that open sealed with the key id, and whether that is a change.
func (r *Keyring) Reseal(m metastore.Mount, id string) (metastore.Mount, bool) {
	keys := r.keys()
	now := r.Seal(mapped(m, func(name, text string) string {
		if _, sealed, _, found := cutSealed(text); found {
			if with, _ := secrets.SealedWith(sealed); with != id {
				return open(keys, text, purpose(m, name))
			}
		}
		return text
	}), id)
	return now, now.UFS != m.UFS || !maps.Equal(now.Options, m.Options)
}

// Refill returns a locked mount with the secrets of given in the place of those that do not open, and whether there are any.
func (e *LockedError) Refill(given metastore.Mount) (metastore.Mount, bool) {
	m, known, filled := e.Mount, fields(given), false
	if secrets.MaskURI(m.UFS) != secrets.MaskURI(given.UFS) {
		return m, false
	}
	return mapped(m, func(name, text string) string {
		if secrets.HoldsSealed(text) && known[name] != "" {
			text, filled = known[name], true
		}
		return text
	}), filled
}

// CheckGiven refuses what a caller says of a mount if it is sealed: whoever has read a backup must not get its secrets used.
func CheckGiven(m metastore.Mount) error {
	if len(KeysOf(m)) == 0 {
		return nil
	}
	return &metastore.Error{
		Text: fmt.Sprintf("cannot take an encrypted secret for %s: give the secret itself", m.Path),
		Err:  &fs.PathError{Op: "mount", Path: m.Path, Err: syscall.EINVAL},
	}
}

// LockedError is about a mount with secrets that do not open.
type LockedError struct {
	Mount metastore.Mount // with the others in clear
}

func (e *LockedError) Error() string {
	m := e.Mount
	command, uri := "goosefs fs updateMount", ""
	if before, _, after, found := cutSealed(m.UFS); found {
		command, uri = "goosefs fs mount", " "+before+"PASSWORD"+after
	}
	for _, name := range slices.Sorted(maps.Keys(m.Options)) {
		if secrets.HoldsSealed(m.Options[name]) {
			command += " --option " + name + "=VALUE"
		}
	}
	return fmt.Sprintf("The credentials of %s are encrypted with the key %s, which the leading master does not have. "+
		"Add that key to the file that %s names, or give the credentials again: %s %s%s", m.Path, strings.Join(KeysOf(m), ", "), SealingProperty, command, m.Path, uri)
}

// accessPurpose binds the secret of an access key to its id and its user.
func accessPurpose(k metastore.AccessKey) string {
	return "\x00access key\x00" + k.ID + "\x00" + k.User
}

// OpenAccessKey returns an access key with its secret in clear, and whether it opens.
func (r *Keyring) OpenAccessKey(k metastore.AccessKey) (_ metastore.AccessKey, opened bool) {
	if _, sealed := secrets.SealedWith(k.Secret); !sealed {
		return k, true
	}
	k.Secret, opened = r.keys().Open(k.Secret, accessPurpose(k))
	return k, opened
}

// SealAccessKey returns an access key with its secret sealed with the key id, which [Keyring.Held] has returned, and whether that is a
// change. One that does not open stays as it is.
func (r *Keyring) SealAccessKey(k metastore.AccessKey, id string) (_ metastore.AccessKey, changed bool) {
	if with, _ := secrets.SealedWith(k.Secret); with == id {
		return k, false
	}
	if plain, opened := r.OpenAccessKey(k); opened {
		if sealed, ok := r.keys().Seal(id, plain.Secret, accessPurpose(k)); ok {
			k.Secret, changed = sealed, true
		}
	}
	return k, changed
}

// KeysInUse is [KeysOf] for mounts and access keys.
func KeysInUse(mounts []metastore.Mount, access []metastore.AccessKey) []string {
	ids := KeysOf(mounts...)
	for _, k := range access {
		if id, sealed := secrets.SealedWith(k.Secret); sealed && !slices.Contains(ids, id) {
			ids = append(ids, id)
		}
	}
	slices.Sort(ids)
	return ids
}

// SealingMember is what is known of a master's keys.
type SealingMember struct {
	ID      uint64
	Address string
	Heard   bool     // since this master started; else the following are not known
	Keys    []string // ids, as in its file
	Problem string   // why it cannot read the file
	MayLead bool
}

// ChooseKey decides with which of its own keys a leader seals: the first that all masters have, else the first. everywhere says that
// all are known to have it. Only then may secrets that are stored be sealed with it, or a change of the leader could lock them.
func ChooseKey(own []string, members []SealingMember) (id string, everywhere bool) {
	for _, id := range own {
		if !slices.ContainsFunc(members, func(m SealingMember) bool { return m.Heard && !slices.Contains(m.Keys, id) }) {
			return id, AllHeard(members)
		}
	}
	if len(own) == 0 {
		return "", false
	}
	return own[0], false
}

// AllHeard says whether the keys of all members are known.
func AllHeard(members []SealingMember) bool {
	return !slices.ContainsFunc(members, func(m SealingMember) bool { return !m.Heard })
}

// Successor decides who leads better than a master that lacks some of the keys in use: the one that lacks the fewest, if they are
// fewer. 0 is nobody.
func Successor(used, lacking []string, members []SealingMember) (id uint64) {
	fewest := len(lacking)
	for _, m := range members {
		if n := len(m.lacks(used)); m.MayLead && n < fewest {
			id, fewest = m.ID, n
		}
	}
	return id
}

func (m SealingMember) lacks(ids []string) []string {
	return slices.DeleteFunc(slices.Clone(ids), func(id string) bool { return slices.Contains(m.Keys, id) })
}

// SealingProblems says which masters cannot read their key file, or lack a key that is used or that the others seal with. A key that no
// master has is a problem of the mounts. A master without any is none while nothing is sealed: its turn in an upgrade may come.
func SealingProblems(used []string, members []SealingMember) (lines []string) {
	wanted := slices.Clone(used)
	for _, m := range members {
		wanted = append(wanted, m.Keys[:min(1, len(m.Keys))]...)
	}
	for _, m := range members {
		if m.Problem != "" {
			lines = append(lines, fmt.Sprintf("Master %s cannot read its key for secrets (%s). Copy the file that %s names from another master, "+
				"or, if the key is lost, write a new one there: head -c 32 /dev/urandom | base64", m.Address, m.Problem, SealingProperty))
			continue
		}
		if len(m.Keys) == 0 && len(used) == 0 {
			continue
		}
		for _, id := range m.lacks(wanted) {
			if i := slices.IndexFunc(members, func(o SealingMember) bool { return slices.Contains(o.Keys, id) }); m.Heard && i >= 0 {
				lines = append(lines, fmt.Sprintf("Master %s does not have the key %s for secrets. Set %s there, and copy that file from master %s.",
					m.Address, id, SealingProperty, members[i].Address))
				break
			}
		}
	}
	return lines
}

package sources

import (
	"slices"
	"sync"

	"goosefs/internal/conf"
	"goosefs/internal/secrets"
)

// FORMERLY Package sealing keeps the secrets of mounts encrypted in what masters store: the values of secret options, and passwords in URIs.
//
// The leader seals a secret before its command enters the log, and opens it when it uses the mount. The log, the database and backups
// have only the sealed form, and no member needs a key to apply the log. A sealed secret is bound to the URI of its mount and the name
// of its option. A mount with a secret that does not open is locked: its under file system is not used until the key is back, or the
// secret is given again.

// SealingProperty names the key file.
const SealingProperty = "goosefs.master.secrets.key.file"

// Keyring is the keys of one master.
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

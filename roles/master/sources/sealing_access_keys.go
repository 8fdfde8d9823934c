package sources

import (
	"slices"

	"goosefs/internal/secrets"
	"goosefs/metastore"
)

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

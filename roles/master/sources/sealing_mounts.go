package sources

import (
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"strings"
	"syscall"

	"goosefs/internal/secrets"
	"goosefs/metastore"
)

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

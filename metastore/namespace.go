package metastore

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"syscall"

	"goosefs/internal/secrets"
	"goosefs/metastore/metapb"
)

// Policy is what a mount says of the files in it: where new ones are written,
// whether what is read is kept, and how long they live. The zero Policy leaves
// that to the clients.
type Policy struct {
	Write WritePolicy
	Read  ReadPolicy

	TTL    int64 // ms from a file's CreateTime on; 0: for ever
	Action TTLAction
	// FreedUntil: files whose time was over by then have been freed, for ever,
	// though they may have been cached again since. It is of the action Free.
	FreedUntil int64
}

// WritePolicy is where a new file goes whose writer did not say.
type WritePolicy uint8

// The numbers are those of metapb.WritePolicy and of the wire. Do not reorder.
const (
	NoWritePolicy WritePolicy = iota
	WriteMustCache
	WriteTryCache
	WriteCacheThrough
	WriteThrough
	WriteAsyncThrough
	WriteNone
)

// String is the policy's name as users see it; "" if there is none.
func (p WritePolicy) String() string {
	if p == NoWritePolicy {
		return ""
	}
	return metapb.WritePolicy(p).String()
}

// ReadPolicy is what becomes of bytes that were read.
type ReadPolicy uint8

// The numbers are those of metapb.ReadPolicy and of the wire. Do not reorder.
const (
	NoReadPolicy ReadPolicy = iota
	ReadNoCache
	ReadCache
	ReadCachePromote
	ReadConsistentPromote
	ReadConsistent
)

// String is the policy's name as users see it; "" if there is none.
func (p ReadPolicy) String() string {
	if p == NoReadPolicy {
		return ""
	}
	return metapb.ReadPolicy(p).String()
}

// Keeps says whether workers keep what is read.
func (p ReadPolicy) Keeps() bool { return p != ReadNoCache }

// Consistent says whether what is known of a file is compared with the under file
// system whenever somebody asks for it.
func (p ReadPolicy) Consistent() bool { return p == ReadConsistent || p == ReadConsistentPromote }

// TTLAction is what becomes of a file that has lived for its time.
type TTLAction uint8

// The numbers are those of metapb.TTLAction. Do not reorder.
const (
	ActionDelete            TTLAction = iota // from the under file system, too
	ActionDeleteOnlyGoosefs                  // from the namespace and the cache
	ActionFree                               // from the cache
)

// String is the action's name as users see it.
func (a TTLAction) String() string { return metapb.TTLAction(a).String() }

// Namespace is the name of the namespace that a mount is; ok is false for mounts
// that are none. A namespace is a mount directly below "/".
func (m Mount) Namespace() (name string, ok bool) {
	name = strings.TrimPrefix(m.Path, "/")
	return name, name != "" && !strings.Contains(name, "/")
}

// Secret says whether the value of an option is not to be shown.
func (m Mount) Secret(option string) bool {
	_, ok := slices.BinarySearch(m.Secrets, option)
	return ok
}

// NamespacePath is the path of the namespace of a name, which must be one.
func NamespacePath(op, name string) (string, error) {
	switch {
	case len(name) > maxName:
		return "", errorf(op, "/"+name[:maxName], syscall.ENAMETOOLONG, "Namespace %q… of %d bytes is longer than %d: choose a shorter name",
			name[:16], len(name), maxName)
	case !validName(name):
		return "", errorf(op, "/"+name, syscall.EINVAL,
			`%q cannot be the name of a namespace: it is the name of a directory in "/", without slashes`, name)
	}
	return "/" + name, nil
}

// existingNamespace is the namespace of a name, which must be there.
func (t *namespace) existingNamespace(op, name string) (found, Mount, error) {
	path, err := NamespacePath(op, name)
	if err != nil {
		return found{}, Mount{}, err
	}
	m, ok := t.s.mounts[path]
	if !ok {
		return found{}, Mount{}, NoNamespace(op, name)
	}
	return t.walk(path), m, nil
}

// NoNamespace is the error about a name that no namespace has.
func NoNamespace(op, name string) error {
	return errorf(op, "/"+name, syscall.ENOENT, "Namespace %s does not exist; goosefs ns ls lists those that do", name)
}

// policyAllowed refuses a policy that could not be obeyed at a mount.
func policyAllowed(op string, m Mount) error {
	p := m.Policy
	switch {
	case p.Write > WriteNone:
		return errorf(op, m.Path, syscall.EINVAL, "Invalid write policy %d of %s: it is 1 to %d", p.Write, m.Path, WriteNone)
	case p.Read > ReadConsistent:
		return errorf(op, m.Path, syscall.EINVAL, "Invalid read policy %d of %s: it is 1 to %d", p.Read, m.Path, ReadConsistent)
	case p.Action > ActionFree:
		return errorf(op, m.Path, syscall.EINVAL, "Invalid TTL action %d of %s", p.Action, m.Path)
	case p.TTL < 0:
		return errorf(op, m.Path, syscall.EINVAL, "Invalid TTL %d of %s: it is milliseconds, more than 0", p.TTL, m.Path)
	case p.TTL > 0 && p.Action == ActionDelete && m.ReadOnly:
		return errorf(op, m.Path, syscall.EROFS,
			"Files cannot be deleted under readonly mount point %s when their time is over; choose the TTL action free or delete_only_goosefs", m.Path)
	}
	return nil
}

// secretsAmong are the names that are names of options, sorted.
func secretsAmong(options map[string]string, names []string) []string {
	var secrets []string
	for _, name := range names {
		if _, ok := options[name]; ok {
			secrets = append(secrets, name)
		}
	}
	slices.SortFunc(secrets, cmp.Compare[string])
	return slices.Compact(secrets)
}

// SetNamespace changes what is given of a namespace, and leaves the rest. Its
// Result has the Mount and the Inode of the mount point.
type SetNamespace struct {
	Header
	Name          string
	ReadOnly      *bool
	Shared        *bool
	SetOptions    map[string]string
	RemoveOptions []string // names that are not there are no error
	Secrets       []string // names of options set here whose values are not to be shown

	Write *WritePolicy `pb:"WritePolicy"`
	Read  *ReadPolicy  `pb:"ReadPolicy"`
	// TTL in ms, 0 for ever. A new TTL or Action is of all files: those that were
	// freed are freed again.
	TTL    *int64     `pb:"TtlMs"`
	Action *TTLAction `pb:"TtlAction"`

	Owner *string
	Group *string
	Mode  *uint32

	// FreedUntil is refused with ESTALE unless the namespace's Policy was the one
	// with this TTL and the Action Free: files were freed for that.
	FreedUntil *int64
}

// Encode is the command as the log holds it.
func (c SetNamespace) Encode() []byte { return encode(c) }

func (c SetNamespace) name() string { return "setnamespace" }

func (c SetNamespace) apply(t *tree) (*Result, error) {
	f, m, err := t.existingNamespace(c.name(), c.Name)
	if err != nil {
		return nil, err
	}
	if c.FreedUntil != nil && (m.Policy.TTL == 0 || m.Policy.Action != ActionFree || c.TTL != nil && *c.TTL != m.Policy.TTL) {
		return nil, errorf(c.name(), m.Path, syscall.ESTALE, "The TTL of namespace %s was changed while its files were freed", c.Name)
	}
	changed := c.Changed(m)
	if err := policyAllowed(c.name(), changed); err != nil {
		return nil, err
	}
	t.s.setMount(&t.records, changed)
	n := SetAttribute{Owner: c.Owner, Group: c.Group, Mode: c.Mode}.changed(f.inode)
	t.update(t.stampIfShown(f.inode, n))
	return &Result{Inode: *n, Path: f.path, Mount: changed}, nil
}

// Changed is the mount with the changes made, whether they are allowed or not.
func (c SetNamespace) Changed(m Mount) Mount {
	setIf(&m.ReadOnly, c.ReadOnly)
	setIf(&m.Shared, c.Shared)
	if len(c.SetOptions) > 0 || len(c.RemoveOptions) > 0 {
		options := make(map[string]string, len(m.Options)+len(c.SetOptions))
		maps.Copy(options, m.Options)
		maps.Copy(options, c.SetOptions)
		for _, name := range c.RemoveOptions {
			delete(options, name)
		}
		// What was secret stays so: a new value may be as secret as the old one.
		m.Options, m.Secrets = options, secretsAmong(options, slices.Concat(m.Secrets, c.Secrets))
	}
	setIf(&m.Policy.Write, c.Write)
	setIf(&m.Policy.Read, c.Read)
	before := m.Policy
	setIf(&m.Policy.TTL, c.TTL)
	setIf(&m.Policy.Action, c.Action)
	if m.Policy.TTL != before.TTL || m.Policy.Action != before.Action {
		m.Policy.FreedUntil = 0
	}
	setIf(&m.Policy.FreedUntil, c.FreedUntil)
	return m
}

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

func (c ReplaceSecrets) apply(t *tree) (*Result, error) {
	st := &t.s.state
	if c.Seen != st.secrets.MountChanges {
		return nil, errorf(c.name(), "/", syscall.ESTALE, "A mount has changed meanwhile; try again")
	}
	for _, given := range c.Mounts {
		if m, ok := t.s.mounts[given.Path]; !ok || secrets.MaskURI(m.UFS) != secrets.MaskURI(given.UFS) {
			return nil, errorf(c.name(), given.Path, syscall.EINVAL, "%s is not a mount point of %s", given.Path, secrets.MaskURI(given.UFS))
		}
	}
	for _, given := range c.Mounts {
		m := t.s.mounts[given.Path]
		m.UFS, m.Options, m.Secrets = given.UFS, given.Options, secretsAmong(given.Options, slices.Concat(m.Secrets, given.Secrets))
		t.s.setMount(&t.records, m)
	}
	for _, given := range c.Keys {
		if k, known := t.accessKeys().find(given.ID); known {
			k.Secret = given.Secret
			t.accessKeys().set(k)
		}
	}
	if c.Purge {
		st.secrets.Sealed = true
		if st.nextMount > 1 || len(c.Keys) > 0 { // else there has never been a secret
			forgetSecretsOfOps(&t.records)
			st.secrets.Purges++
		}
	}
	return &Result{}, nil
}

// forgetSecretsOfOps takes options and passwords out of the remembered results of commands about mounts.
func forgetSecretsOfOps(t *records) {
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
func (l *mountList) SecretsState() (SecretsState, []Mount) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return l.state.secrets, l.mounts.sorted()
}

func (t *records) countMountChange() {
	if st := &t.db.state; st.format >= sealedFormat {
		st.secrets.MountChanges++
	}
}

package metastore

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"goosefs/metastore/metapb"

	"go.etcd.io/bbolt"
)

// list is "name,name".
func (l line) list(name string) []string {
	if l.named[name] == "" {
		return nil
	}
	return strings.Split(l.named[name], ",")
}

func setNamespaceIn(l line, h Header) command {
	c := SetNamespace{Header: h, Name: l.word(0), RemoveOptions: l.list("remove"), Secrets: l.list("secrets")}
	if options := l.options(); len(options) > 0 {
		c.SetOptions = options
	}
	for name, value := range l.named {
		switch number := func() int64 { return l.number(name) }; name {
		case "readonly":
			c.ReadOnly = new(value == "true")
		case "shared":
			c.Shared = new(value == "true")
		case "write":
			c.Write = new(WritePolicy(number()))
		case "read":
			c.Read = new(ReadPolicy(number()))
		case "ttl":
			c.TTL = new(number())
		case "action":
			c.Action = new(TTLAction(number()))
		case "owner":
			c.Owner = &value
		case "group":
			c.Group = &value
		case "mode":
			c.Mode = new(uint32(number()))
		case "freed":
			c.FreedUntil = new(number())
		}
	}
	return c
}

func describeMount(m Mount) string {
	text := fmt.Sprintf("mount %d: %s on %s", m.ID, m.UFS, m.Path)
	if m.ReadOnly {
		text += " readonly"
	}
	if m.Shared {
		text += " shared"
	}
	if len(m.Options) > 0 {
		text += fmt.Sprintf(" %v", m.Options)
	}
	if len(m.Secrets) > 0 {
		text += fmt.Sprintf(" secret %v", m.Secrets)
	}
	if p := m.Policy; p != (Policy{}) {
		text += fmt.Sprintf(" write %q read %q ttl %d %v freed until %d", p.Write, p.Read, p.TTL, p.Action, p.FreedUntil)
	}
	return text
}

// settings are what the model knows of a mount besides its UFS.
type settings struct {
	readOnly, shared bool
	secret           bool // there is an option, and it is
	option           bool
	policy           Policy
}

func (s settings) String() string {
	return fmt.Sprintf("readonly %v shared %v option %v secret %v %+v", s.readOnly, s.shared, s.option, s.secret, s.policy)
}

// settingsOf is what the store has.
func settingsOf(m Mount) settings {
	_, option := m.Options["k"]
	return settings{m.ReadOnly, m.Shared, m.Secret("k"), option, m.Policy}
}

func (m model) setNamespace(c SetNamespace) syscall.Errno {
	if strings.Contains(c.Name, "/") {
		return syscall.EINVAL
	}
	n := m["/"+c.Name]
	if n == nil || n.ufs == "" {
		return syscall.ENOENT
	}
	s := n.settings
	if c.FreedUntil != nil {
		if s.policy.TTL == 0 || s.policy.Action != ActionFree {
			return syscall.ESTALE
		}
		s.policy.FreedUntil = *c.FreedUntil
	}
	if c.Write != nil {
		s.policy.Write, s.policy.Read = *c.Write, *c.Read
	}
	if c.TTL != nil {
		if *c.TTL != s.policy.TTL || *c.Action != s.policy.Action {
			s.policy.FreedUntil = 0
		}
		s.policy.TTL, s.policy.Action = *c.TTL, *c.Action
	}
	if c.ReadOnly != nil {
		s.readOnly, s.shared = *c.ReadOnly, *c.Shared
	}
	s.option = s.option && len(c.RemoveOptions) == 0 || len(c.SetOptions) > 0
	s.secret = s.option && (s.secret || len(c.Secrets) > 0)
	switch {
	case s.policy.Write > 6, s.policy.Read > 5, s.policy.Action > 2, s.policy.TTL < 0:
		return syscall.EINVAL
	case s.readOnly && s.policy.TTL > 0 && s.policy.Action == ActionDelete:
		return syscall.EROFS
	}
	n.settings = s
	return 0
}

// TestOldMount: the record of a mount from before there were namespaces is read, and has no policies.
func TestOldMount(t *testing.T) {
	old := &metapb.MountRecord{Id: 3, Path: "/m", Ufs: "mem://m", Shared: true, Options: optionPairs(map[string]string{"k": "v"})}
	var r metapb.MountRecord
	unmarshal(marshal(old), &r)
	m := mountOf(&r)
	if m.Policy != (Policy{}) || m.Secrets != nil || m.Secret("k") || !m.Shared {
		t.Errorf("it came back as %+v", m)
	}
	if string(marshal(mountRecord(m))) != string(marshal(old)) {
		t.Error("and is written with other bytes, which other members would not have")
	}
}

// TestNames: which mounts are namespaces, and which names namespaces can have.
func TestNames(t *testing.T) {
	for path, want := range map[string]string{"/": "", "/a": "a", "/a/b": ""} {
		name, ok := Mount{Path: path}.Namespace()
		if ok != (want != "") || ok && name != want {
			t.Errorf("%s: %q, %v", path, name, ok)
		}
	}
	for name, want := range map[string]syscall.Errno{
		"a": 0, "": syscall.EINVAL, ".": syscall.EINVAL, "..": syscall.EINVAL, "a/b": syscall.EINVAL, "a\x00": syscall.EINVAL,
		strings.Repeat("n", 255): 0, strings.Repeat("n", 256): syscall.ENAMETOOLONG,
	} {
		path, err := NamespacePath("test", name)
		if errno, _ := errors.AsType[syscall.Errno](err); errno != want || err == nil && path != "/"+name {
			t.Errorf("%q: %q, %v", name, path, err)
		}
	}
}

const (
	clearSecret  = "xylophone"
	sealedSecret = "goosefs-sealed-1.id.abc"
)

func applyNext(s *Store, c command) any { return s.Apply(s.LastApplied()+1, [][]byte{encode(c)})[0] }

// withClearSecrets is a log that leaves a secret in a mount, in remembered operations, and in a mount that is gone.
func withClearSecrets() (log []command) {
	log = []command{
		AddMount{Header: Header{OpID: OpID{1}}, Path: "/m", UFS: "http://u:" + clearSecret + "@h/m", Options: map[string]string{"k": clearSecret}, Secrets: []string{"k"}},
		AddMount{Header: Header{OpID: OpID{2}}, Path: "/gone", UFS: "s3://b", Options: map[string]string{"k": clearSecret}},
		RemoveMount{Header: Header{OpID: OpID{3}}, Path: "/gone"},
		RaiseFormat{Format: sealedFormat},
	}
	for i := range 60 {
		log = append(log, CreateFile{Path: fmt.Sprint("/f", i)})
	}
	return log
}

func sealAll() ReplaceSecrets {
	return ReplaceSecrets{Purge: true, Mounts: []Mount{{Path: "/m", UFS: "http://u:" + sealedSecret + "@h/m", Options: map[string]string{"k": sealedSecret}}}}
}

func storeWith(t *testing.T, log ...command) *Store {
	t.Helper()
	s := open(t, t.TempDir())
	for i, c := range log {
		if err, failed := applyNext(s, c).(error); failed {
			t.Fatal(err)
		}
		if i < 4 {
			checkpoint(t, s)
		}
	}
	return s
}

func TestReplaceSecrets(t *testing.T) {
	commands := append(withClearSecrets(), sealAll())
	s := storeWith(t, commands...)
	state, mounts := s.SecretsState()
	if m := mounts[0]; state != (SecretsState{MountChanges: 1, Sealed: true, Purges: 1}) || m.Options["k"] != sealedSecret || !m.Secret("k") {
		t.Errorf("state %+v, mount %+v", state, m)
	}
	var log [][]byte
	for _, c := range commands {
		log = append(log, encode(c))
	}
	everyWay(t, log, s.Hash())
	if r, ok := applyNext(s, commands[0]).(*Result); !ok || r.Mount.ID != mounts[0].ID {
		t.Errorf("a repeated operation gives %+v", r)
	}
	for _, c := range []struct {
		command
		want syscall.Errno
	}{
		{sealAll(), syscall.ESTALE},
		{ReplaceSecrets{Seen: 1, Mounts: []Mount{{Path: "/gone", UFS: "s3://b"}}}, syscall.EINVAL},
		{ReplaceSecrets{Seen: 1, Mounts: []Mount{{Path: "/m", UFS: "http://u:p@elsewhere/m"}}}, syscall.EINVAL},
		{AddMount{Path: "/n", UFS: "http://u:" + sealedSecret + "d@h/m/below"}, syscall.EEXIST},
	} {
		if err, _ := applyNext(s, c.command).(error); !errors.Is(err, c.want) {
			t.Errorf("%+v: %v, want %v", c.command, err, c.want)
		}
	}
	if state, _ := storeWith(t, RaiseFormat{Format: sealedFormat}, ReplaceSecrets{Purge: true}).SecretsState(); state != (SecretsState{Sealed: true}) {
		t.Errorf("a namespace that never had a mount: %+v", state)
	}
}

// Rewrite leaves the same state without what was replaced, while commands go on and an image is open.
func TestRewrite(t *testing.T) {
	s := storeWith(t, append(withClearSecrets(), sealAll())...)
	if !bytes.Contains(imageOf(t, s), []byte(clearSecret)) {
		t.Fatal("no free page has the secret: the test proves nothing")
	}
	before, err := s.Snapshot()
	if err != nil {
		t.Fatal(err)
	}
	commits := 0
	s.options.rewriteBytes = 500
	s.options.disk.commit = func(tx *bbolt.Tx) error {
		if tx.DB() != s.bolt {
			commits++
			applyNext(s, CreateFile{Path: fmt.Sprint("/meanwhile", commits)})
		}
		return tx.Commit()
	}
	if err := s.Rewrite(t.Context(), 1); err != nil || commits <= len(spaces())+1 {
		t.Fatalf("%v, in %d transactions", err, commits)
	}
	s.options.disk.commit = (*bbolt.Tx).Commit
	if _, err := before.WriteTo(io.Discard); errors.Join(err, before.(io.Closer).Close()) != nil {
		t.Errorf("an image from before: %v", err)
	}
	image, received := imageOf(t, s), open(t, t.TempDir())
	if err := received.Restore(bytes.NewReader(image)); err != nil {
		t.Fatal(err)
	}
	for name, other := range map[string]*Store{"itself": s, "after a restart": open(t, copyOf(t, s)), "through an image": received} {
		file, _ := os.ReadFile(other.path)
		err := other.Check()
		if found := bytes.Contains(file, []byte(clearSecret)); err != nil || found || other.Hash() != s.Hash() || other.Purged() != 1 || other.Stats().Files != int64(60+commits) {
			t.Errorf("%s: check %v, secret found %v, purged %d, %+v", name, err, found, other.Purged(), other.Stats())
		}
	}
}

func TestRewriteFails(t *testing.T) {
	s := storeWith(t, withClearSecrets()...)
	checkpoint(t, s)
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	if err := s.Rewrite(ended, 1); !errors.Is(err, context.Canceled) {
		t.Errorf("cancelled: %v", err)
	}
	free := s.options.disk.free
	s.options.disk.free = func(string) (int64, int64, error) { return 4096, 100, nil }
	if err := s.Rewrite(t.Context(), 1); !errors.Is(err, syscall.ENOSPC) {
		t.Errorf("with little space: %v", err)
	}
	s.options.disk.free = free
	s.options.disk.commit = func(*bbolt.Tx) error { return syscall.ENOSPC }
	if err := s.Rewrite(t.Context(), 1); !errors.Is(err, syscall.ENOSPC) {
		t.Errorf("without space: %v", err)
	}
	s.options.disk.commit = (*bbolt.Tx).Commit
	if files, _ := os.ReadDir(filepath.Dir(s.path)); len(files) != 1 || s.Purged() != 0 || s.Check() != nil {
		t.Errorf("files %v, purged %d, check %v", files, s.Purged(), s.Check())
	}
	s.options.disk.syncDir = func(string) error { return syscall.EIO }
	if err := s.Rewrite(t.Context(), 1); !errors.Is(err, syscall.EIO) || s.Err() == nil {
		t.Errorf("the folder is not synced: %v; the store's error is %v", err, s.Err())
	}
}

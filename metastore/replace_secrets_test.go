package metastore

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"go.etcd.io/bbolt"
)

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
		if tx.DB() != s.mu.db {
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

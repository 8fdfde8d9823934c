package certs

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"goosefs/internal/pki"
	"goosefs/internal/secrets"
	"goosefs/roles/master/offline"
)

// A backup has the authority and the revocations if there is a key to seal them with, and a master restores it like any other.
func TestBackupHasTheAuthority(t *testing.T) {
	t.Parallel()
	s := newSite(t, 1)
	s.check(s.process("m0", pki.Master, s.token("m0")).Run(t.Context()))
	write := func() offline.BackupAuthority {
		s.start("m0", "REQUIRED")
		f := s.client("m0", "REQUIRED")
		s.awaitVotes(f)
		s.token("m0", "--revoke")
		b, err := f.Backup(t.Context(), t.TempDir())
		s.check(err)
		sealed, err := offline.CheckBackup(b.Path)
		s.check(err)
		s.restore = b.Path
		return sealed
	}
	if write() != "" {
		t.Error("a backup has the authority, though the master has no key")
	}
	s.keyFile = filepath.Join(s.folder("m0"), pki.SecretsKeyFile)
	keys, err := secrets.ReadKeys(s.keyFile)
	s.check(err)
	files, err := write().Open(keys)
	s.check(err)
	has, err := files.Parse()
	s.check(err)
	if _, err := has.NewFiles(pki.Name{Role: pki.Master, User: "m0"}, time.Now(), pki.Life); err != nil || !has.Trusts(s.installed("m0")) || !has.KnowsClusterToken() || has.HasClusterToken() {
		t.Errorf("revocations %v: %v", has.Revoked, err)
	}
	s.check(s.running["m0"].Close())
	delete(s.running, "m0")
	s.check(os.RemoveAll(filepath.Join(s.dir, "m0", "journal")))
	write()
}

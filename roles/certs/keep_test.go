package certs

import (
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"goosefs/internal/client"
	"goosefs/internal/pki"
	"goosefs/internal/wire"
	"goosefs/internal/wire/auth"
	"goosefs/roles/daemon"
	"goosefs/test/wait"
)

// witness is that of a process that has just started on a host.
func (s *site) witness(host string) *daemon.Witness {
	return daemon.NewWitness(s.networks[host].(*wire.TLS), s.masters, slog.New(slog.DiscardHandler))
}

func TestRestoreKeepsWhatAHostKnowsToBeRevoked(t *testing.T) {
	s, ctx := small(t), t.Context()
	s.says("client/", "m0", "", "issue", "--out", s.folder("c"), auth.ProcessUser())
	admin := s.client("c", "REQUIRED")
	gone, err := admin.IssueAccessKey(ctx, "bob")
	s.check(err)
	stays, err := admin.IssueAccessKey(ctx, "alice")
	s.check(err)
	backup, err := admin.Backup(ctx, t.TempDir())
	s.check(err)
	s.says("are revoked", "m0", "", "revoke", "bob")
	s.check(admin.RevokeAccessKey(ctx, gone.ID))
	s.check(s.witness("w0").Learn(ctx))

	s.check(s.running["m0"].Close())
	delete(s.running, "m0")
	for _, lost := range []string{"journal", "metastore", "tls/" + pki.RevokedFile} {
		s.check(os.RemoveAll(filepath.Join(s.dir, "m0", lost)))
	}
	s.restore = backup.Path
	s.start("m0", "REQUIRED")
	admin = s.client("c", "REQUIRED")
	keys := func() []client.AccessKey {
		keys, err := admin.AccessKeys(ctx)
		s.check(err)
		return keys
	}
	if len(keys()) != 2 {
		t.Fatalf("the backup has the keys %v", keys())
	}
	state, err := admin.ClusterOf(ctx, s.masters[0])
	if hints := strings.Join(state.Hints, "\n"); err != nil || !strings.Contains(hints, "valid again") || !strings.Contains(hints, "access keys are valid (2)") {
		t.Errorf("the hints are %q (%v)", hints, err)
	}

	wait.NoError(t, "the worker returns what it knows", func() error { return s.witness("w0").Learn(ctx) })
	if left := keys(); len(left) != 1 || left[0].ID != stays.ID {
		t.Errorf("the keys are %v", left)
	}
	if _, revoked := s.own("m0").Revoked[pki.Name{Role: pki.Client, User: "bob"}]; !revoked {
		t.Error("bob's certificate is valid again")
	}
}

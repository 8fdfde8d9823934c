package certs

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"goosefs/internal/client"
	"goosefs/internal/pki"
	"goosefs/internal/wire"
	"goosefs/internal/wire/auth"
	"goosefs/internal/wire/clusterpb"
	"goosefs/roles/daemon"
	"goosefs/test/pkitest"
	"goosefs/test/wait"
)

func everybody(int) bool { return true }

// keyless is the network of a user who can read only the authority's certificate.
func keyless(t *testing.T, below wire.Network, authority *pki.Credentials) *wire.TLS {
	return wire.NewTLS(below, pkitest.Folder(t, pki.Files{pki.AuthorityFile: pki.EncodeCertificates(authority.Authorities...)}), wire.Required, nil)
}

// userOf is the network of a user for whom a host has vouched.
func (s *site) userOf(host, user string) *wire.TLS {
	ctx, stop := context.WithCancel(s.t.Context())
	defer stop()
	daemon.Vouch(ctx, s.network(host, "REQUIRED", pki.Client), func(int) string { return user }, slog.New(slog.DiscardHandler))
	n := keyless(s.t, s.net, s.own(host))
	wait.Until(s.t, host+" vouches for "+user, func() bool { // the socket of the last call may still be open
		daemon.UseVouchers(n, everybody)
		given := n.Voucher()
		return given != nil && given.Leaf.Subject.CommonName == user
	})
	return n
}

func (s *site) calling(n wire.Network, name string) *client.FS {
	f, err := client.New(client.Config{Masters: s.masters, Network: n, Login: auth.Login{Scheme: auth.SIMPLE, User: name}, RetryFor: patience, ReadRetryFor: patience})
	s.check(err)
	s.t.Cleanup(func() { f.Close() })
	return f
}

func TestHostsVouchForTheirUsers(t *testing.T) {
	t.Parallel()
	s, ctx := newSite(t, 1), t.Context()
	s.remote = true
	for dir := filepath.Join(s.dir, "root"); dir != filepath.Dir(filepath.Dir(s.dir)); dir = filepath.Dir(dir) { // users need the host's permissions, too
		s.check(os.Chmod(dir, 0o777))
	}
	s.check(os.WriteFile(filepath.Join(s.dir, "root", "private"), nil, 0o600))
	s.found()
	s.certify(pki.Worker, "w0")
	s.certify(pki.Mount, "c0")
	s.start("m0", "REQUIRED")
	s.start("w0", "REQUIRED")
	admin := s.client("m0", "REQUIRED")
	s.check(admin.Chmod(ctx, "/", 0o777))
	for _, host := range []string{"m0", "w0", "c0"} {
		n := s.userOf(host, "alice")
		alice := s.calling(n, auth.ProcessUser()) // she gives the superuser's name
		s.check(s.read(ctx, alice))
		s.check(alice.Mkdir(ctx, "/"+host, client.MkdirOptions{}))
		if info, err := admin.Stat(ctx, "/"+host, client.StatOptions{}); err != nil || info.Owner != "alice" {
			t.Errorf("%s: her directory belongs to %q, %v", host, info.Owner, err)
		}
		if _, err := alice.Open(ctx, "/private"); !errors.Is(err, syscall.EACCES) {
			t.Errorf("%s: she opens a private file: %v", host, err)
		}
		if _, err := alice.Backup(ctx, t.TempDir()); !errors.Is(err, syscall.EPERM) {
			t.Errorf("%s: she makes a backup: %v", host, err)
		}
		if _, err := daemon.AskRenewal(ctx, daemon.Issuers{Network: n, Addresses: s.masters}); err == nil {
			t.Errorf("%s: she gets a certificate", host)
		}
	}

	status := func(n wire.Network) string {
		conn, err := auth.Self().Dial(n, "m0:9200")
		s.check(err)
		defer conn.Close()
		_, err = clusterpb.NewClusterClient(conn).Status(ctx, &clusterpb.StatusRequest{})
		if err != nil {
			return err.Error()
		}
		return ""
	}
	if said := status(keyless(t, s.net, s.own("m0"))); !strings.Contains(said, "the caller shows no certificate") {
		t.Errorf("without a voucher: %q", said)
	}
	if said := status(s.userOf("m0", "root")); !strings.Contains(said, "cannot vouch for the user root") {
		t.Errorf("as root: %q", said)
	}
	if said := status(s.userOf("m0", "a\nb")); !strings.Contains(said, "control characters") {
		t.Errorf("with a bad name: %q", said)
	}
	bob := s.userOf("c0", "bob")
	s.says("mount/c0", "m0", "", "revoke", "--role", "mount", "c0")
	if said := status(bob); !strings.Contains(said, "this host, which vouches for the user bob: it is revoked") {
		t.Errorf("on a revoked host: %q", said)
	}
}

func TestWhoseVoucherIsTaken(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		role          pki.Role
		user          string
		trusted, ours bool
		want          bool
	}{
		"a host's":             {pki.Worker, "alice", true, true, true},
		"a squatter's":         {pki.Worker, "alice", false, true, false},
		"another cluster's":    {pki.Worker, "alice", true, false, false},
		"a user's own mount's": {pki.Client, "alice", true, true, false},
		"for nobody":           {pki.Worker, "", true, true, false},
	} {
		authority := pkitest.New(t)
		host := wire.NewTLS(wire.TCP{}, authority.Folder(c.role, "h"), wire.Required, nil)
		daemon.Vouch(t.Context(), host, func(uid int) string {
			if uid != os.Geteuid() { // another user's tests run here, too
				return ""
			}
			return c.user
		}, slog.New(slog.DiscardHandler))
		if !c.ours {
			authority = pkitest.New(t)
		}
		n := keyless(t, wire.TCP{}, authority.Credentials)
		daemon.UseVouchers(n, func(int) bool { return c.trusted })
		if got := n.Voucher() != nil; got != c.want {
			t.Errorf("%s: taken=%v", name, got)
		}
	}
}

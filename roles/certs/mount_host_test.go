package certs

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"goosefs/internal/client"
	"goosefs/internal/pki"
	"goosefs/internal/wire"
	"goosefs/internal/wire/auth"
)

// clientAs is a client of a host that gives a user's name.
func (s *site) clientAs(host, user string) *client.FS {
	f, err := client.New(client.Config{
		Masters: s.masters, Network: s.network(host, "REQUIRED", pki.Client), Login: auth.Login{Scheme: auth.SIMPLE, User: user}, RetryFor: patience, ReadRetryFor: patience,
	})
	s.check(err)
	s.t.Cleanup(func() { f.Close() })
	return f
}

func TestHostThatOnlyMounts(t *testing.T) {
	for name, open := range map[string]bool{"with permissions": false, "without": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s, ctx := newSite(t, 1), t.Context()
			s.permissions = strconv.FormatBool(!open)
			token := s.token("m0")
			for _, host := range []string{"m0", "w0"} {
				s.check(s.process(host, roleOf(host), token).Run(ctx))
				s.start(host, "REQUIRED")
			}
			s.check(s.process("c1", pki.Client, token).Run(ctx))
			s.check(s.process("c2", pki.Client, s.token("m0", "--valid", "1h")).Run(ctx))
			s.says("Certificate: mount/c2", "c2", "", "status")
			s.check(s.client("m0", "REQUIRED").Chmod(ctx, "/file", 0))

			for _, user := range []string{"root", auth.ProcessUser(), "alice"} { // the second is the masters' superuser
				f := s.clientAs("c1", user)
				s.check(s.read(ctx, f))
				s.check(f.Mkdir(ctx, "/of-"+user, client.MkdirOptions{}))
				s.check(f.Remove(ctx, "/of-"+user, client.RemoveOptions{}))
				if _, err := f.Backup(ctx, t.TempDir()); !errors.Is(err, fs.ErrPermission) || !strings.Contains(err.Error(), "the host c1 only mounts") {
					t.Errorf("%s administers: %v", user, err)
				}
			}

			s.says("are revoked", "m0", "", "revoke", "--role", "mount", "c1")
			if _, err := s.clientAs("c1", "root").Stat(ctx, "/", client.StatOptions{}); !wire.CertificateRefused(err) {
				t.Errorf("a call of the revoked host: %v", err)
			}
			s.refused("mount/c1 was revoked after the token was made", s.process("c1", pki.Worker, token))
			s.check(s.read(ctx, s.clientAs("c2", "root")))
			s.says("mount/c2 is connected, and stays valid", "m0", "", "revoke", "c2")

			admin := s.token("m0", "--valid", "1h", "--admin")
			s.refused("admits no worker", s.process("c2", pki.Worker, admin))
			s.check(s.process("c2", pki.Client, admin).Run(ctx))
			_, err := s.clientAs("c2", "root").Backup(ctx, t.TempDir())
			s.check(err)
			if got := s.token("m0", "--admin"); !strings.Contains(got, "--valid with --admin") {
				t.Errorf("--admin alone: %s", got)
			}
		})
	}
}

// Release 0.6 gave all hosts that only mount the name client/root.
func TestHostGetsItsOwnNameInPlaceOfRoots(t *testing.T) {
	t.Parallel()
	s := small(t)
	s.says("client/root", "c1", s.run("m0", "", "token", "client", "root"), "join")
	f := s.clientAs("c1", "root")
	s.check(s.read(t.Context(), f))
	s.says("mount/c1", "c1", s.run("m0", "", "token", "mount"), "join", "--name", "c1")
	s.says("are revoked", "m0", "", "revoke", "root")
	s.check(s.read(t.Context(), f))
}

func TestNoSourceShowsTheServersKeys(t *testing.T) {
	t.Parallel()
	s, ctx := small(t), t.Context()
	f := s.client("m0", "REQUIRED")
	for _, source := range []string{s.folder("m0"), "file://" + filepath.Join(s.dir, "m0", "journal"), "/proc/self/fd"} {
		if err := f.Mount(ctx, "/keys", source, client.MountOptions{}); !errors.Is(err, fs.ErrPermission) || !strings.Contains(err.Error(), "no source may show") {
			t.Errorf("%s: %v", source, err)
		}
	}
	for _, host := range []string{"m0", "w0"} {
		s.check(f.Mount(ctx, "/"+host, filepath.Join(s.dir, host), client.MountOptions{}))
	}
	s.check(os.WriteFile(filepath.Join(s.dir, "m0", "mine"), s.data, 0o644))
	read := func(path string) error {
		file, err := f.Open(ctx, path)
		if err == nil {
			defer file.Close()
			_, err = file.ReadAt(ctx, make([]byte, 1), 0)
		}
		return err
	}
	s.check(read("/m0/mine"))
	for _, path := range []string{"/m0/tls/ca.key", "/w0/tls/tls.key"} { // only the worker knows of the second
		if err := read(path); !errors.Is(err, fs.ErrPermission) {
			t.Errorf("%s: %v", path, err)
		}
	}
}

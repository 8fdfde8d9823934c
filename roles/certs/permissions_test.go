package certs

import (
	"errors"
	"syscall"
	"testing"
	"time"

	"goosefs/internal/conf"
	"goosefs/internal/pki"
	"goosefs/roles/daemon"
)

const permissionsProperty = "goosefs.security.authorization.permission.enabled"

// settings are the configuration of a host's process that starts now.
func (s *site) settings(host string) *conf.Conf {
	args := []string{daemon.TLSFolderProperty + "=" + s.folder(host), "goosefs.master.journal.folder=" + s.dir + "/" + host + "/journal"}
	if s.permissions != "" {
		args = append(args, permissionsProperty+"="+s.permissions)
	}
	c, _, err := conf.Load(conf.Input{Args: args, Env: func(string) string { return "" }, EtcDir: "/nonexistent"})
	s.check(err)
	return c
}

// found gives m0 the authority of a cluster with a token.
func (s *site) found() {
	token, err := pki.ReadToken([]byte(pki.NewClusterToken()))
	s.check(err)
	files, err := token.Found("m0", time.Now())
	s.check(err)
	s.check(files.Write(s.folder("m0")))
}

// certify gives a host or a user a certificate of m0's authority.
func (s *site) certify(role pki.Role, name string) {
	files, err := s.installed("m0").NewFiles(pki.Name{Role: role, User: name}, time.Now(), pki.Life)
	s.check(err)
	s.check(files.Write(s.folder(name)))
}

func TestPermissionsAreOnUnlessTheSettingSaysFalse(t *testing.T) {
	t.Parallel()
	s := newSite(t, 1)
	s.found()
	s.certify(pki.Client, "alice")
	for _, s.permissions = range []string{"", "false", ""} {
		s.start("m0", "REQUIRED")
		on := s.permissions == ""
		if err := s.client("alice", "REQUIRED").Chmod(t.Context(), "/", 0o755); errors.Is(err, syscall.EPERM) != on || !on && err != nil {
			t.Errorf("with %q: chmod by alice: %v", s.permissions, err)
		}
	}
}

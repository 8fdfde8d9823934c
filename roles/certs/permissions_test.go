package certs

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"syscall"
	"testing"
	"time"

	"goosefs/client"
	"goosefs/conf"
	"goosefs/internal/pki"
	"goosefs/test/wait"
)

const permissionsProperty = "goosefs.security.authorization.permission.enabled"

// settings are the configuration of a host's process that starts now.
func (s *site) settings(host string) *conf.Conf {
	args := []string{folderProperty + "=" + s.folder(host), "goosefs.master.journal.folder=" + s.dir + "/" + host + "/journal"}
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

// wantPermissions checks that the leader refuses alice a change of /, or not, and that the processes say so of themselves.
func (s *site) wantPermissions(on bool, processes ...string) {
	s.t.Helper()
	alice := s.client("alice", "REQUIRED")
	if err := alice.Chmod(s.t.Context(), "/", 0o755); errors.Is(err, syscall.EPERM) != on || !on && err != nil {
		s.t.Fatalf("chmod by alice: %v, want permissions=%v", err, on)
	}
	for _, addr := range processes {
		wait.Until(s.t, addr+" has the cluster's setting", func() bool {
			described, _ := alice.Process(s.t.Context(), addr)
			return slices.ContainsFunc(described.Properties, func(p client.Property) bool {
				return p.Name == permissionsProperty && p.Value == strconv.FormatBool(on)
			})
		})
	}
}

func TestNewClusterWithATokenEnforcesPermissions(t *testing.T) {
	t.Parallel()
	s := newSite(t, 1)
	s.permissions = ""
	s.found()
	s.certify(pki.Worker, "w0")
	s.certify(pki.Client, "alice")
	s.start("m0", "REQUIRED")
	s.start("w0", "REQUIRED")
	s.wantPermissions(true, "m0:9200", "w0:9203")

	backup, err := s.client("m0", "REQUIRED").Backup(t.Context(), t.TempDir())
	s.check(err)
	s.check(s.running["m0"].Close())
	delete(s.running, "m0")
	for _, lost := range []string{"journal", "metastore", "tls/" + pki.TokenKeyFile} { // nothing but the backup knows
		s.check(os.RemoveAll(filepath.Join(s.dir, "m0", lost)))
	}
	s.restore = backup.Path
	s.start("m0", "REQUIRED")
	s.wantPermissions(true, "m0:9200")
}

func TestClusterKeepsItsSettingOfPermissions(t *testing.T) {
	t.Parallel()
	s := newSite(t, 1)
	s.found()
	s.certify(pki.Worker, "w0")
	s.certify(pki.Client, "alice")
	s.permissions = ""
	s.start("w0", "REQUIRED")
	for _, step := range []struct {
		set  string
		want bool
	}{{"false", false}, {"", false}, {"true", true}, {"", true}} { // the first leaves no record, like release 0.6
		s.permissions = step.set
		s.start("m0", "REQUIRED")
		s.wantPermissions(step.want, "m0:9200", "w0:9203")
	}
}

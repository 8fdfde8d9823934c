package master

import (
	"bytes"
	"log/slog"
	"maps"
	"path/filepath"
	"strings"
	"testing"

	"goosefs/internal/conf"
	"goosefs/internal/wire/auth"
	"goosefs/metastore"
)

// Whom a master asks who he is, and who may everything.
func TestSecurityFromConf(t *testing.T) {
	load := func(properties ...string) (Options, error) {
		t.Helper()
		t.Setenv("GOOSEFS_CONF_DIR", t.TempDir())
		c, _, err := conf.Load(conf.Input{Args: append(properties, "goosefs.master.hostname=m"), Role: conf.RoleMaster})
		if err != nil {
			t.Fatal(err)
		}
		o, err := FromConf(c, "test", nil)
		return o.WithDefaults(), err
	}
	o, err := load()
	if err != nil || o.Auth.Scheme != auth.SIMPLE || !o.Permissions || o.Supergroup != "supergroup" || o.User != auth.ProcessUser() {
		t.Errorf("by default: %+v, %v, %q, %q, %v", o.Auth, o.Permissions, o.Supergroup, o.User, err)
	}
	if open := strings.Join(o.Auth.Open, " "); !strings.Contains(open, "/getServiceVersion") || !strings.Contains(open, "/GetWorkerInfoList") || len(o.Auth.Open) != 8 { // and those about certificates and hosts
		t.Errorf("without a session: %v", open)
	}
	o, err = load("goosefs.security.authorization.permission.enabled=false", "goosefs.security.authorization.permission.supergroup=wheel", "goosefs.security.login.username=goosefs",
		"goosefs.security.group.mapping.class=IdentityUserGroupsMapping")
	if err != nil || o.Permissions || o.Supergroup != "wheel" || o.User != "goosefs" || o.Auth.Groups.Of("x")[0] != "x" {
		t.Errorf("%v, %q, %q, %v", o.Permissions, o.Supergroup, o.User, err)
	}
	if _, err := load("goosefs.security.login.username=a\tb"); err == nil || !strings.Contains(err.Error(), "goosefs.security.login.username") {
		t.Errorf("a name with a tab: %v", err)
	}
}

// Properties for buckets go to every mount, whoever named them.
func TestUFSOptions(t *testing.T) {
	given := map[string]string{"goosefs.underfs.s3.endpoint": "h:1", "fs.cosn.bucket.region": "ap-x", "fs.s3a.threads.max": "5", "aws.accessKeyId": "k"}
	t.Setenv("GOOSEFS_CONF_DIR", t.TempDir())
	var args []string
	for name, value := range given {
		args = append(args, name+"="+value)
	}
	c, _, err := conf.Load(conf.Input{Args: args, Role: conf.RoleMaster})
	if err != nil {
		t.Fatal(err)
	}
	if got := UFSOptions(c); !maps.Equal(got, given) {
		t.Errorf("%v", got)
	}
}

// A leader names the mounts whose folders only another host has.
func TestFolderOfAnotherHost(t *testing.T) {
	store, err := metastore.Open(t.TempDir(), metastore.Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer store.Close()
	here, elsewhere := t.TempDir(), filepath.Join(t.TempDir(), "elsewhere")
	store.Apply(2, [][]byte{
		metastore.AddMount{Path: "/here", UFS: here}.Encode(), metastore.AddMount{Path: "/there", UFS: "file://" + elsewhere}.Encode(),
	})
	var said bytes.Buffer
	log := slog.New(slog.NewTextHandler(&said, nil))
	co := newCore(t, Options{Log: log})
	co.Store = store
	checkLocalFolders(co)
	if text := said.String(); strings.Count(text, "level=WARN") != 1 || !strings.Contains(text, "mount=/there") || !strings.Contains(text, elsewhere) {
		t.Errorf("the log says:\n%s", text)
	}
}

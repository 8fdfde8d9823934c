package conf

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

const permissionsProperty = "goosefs.security.authorization.permission.enabled"

func loadArgs(env map[string]string, args ...string) (*Conf, error) {
	c, _, err := Load(Input{Args: args, Env: func(name string) string { return env[name] }, EtcDir: os.DevNull})
	return c, err
}

func expectRefusal(t *testing.T, what string, err error, want string) {
	t.Helper()
	if (err == nil) != (want == "") || !strings.Contains(fmt.Sprint(err), want) {
		t.Errorf("%s: got %v, want %q", what, err, want)
	}
}

func TestNoSecuritySettingIsEmpty(t *testing.T) {
	for _, p := range Table() {
		if name := fillTemplateOf(p); p.needsValue() {
			for _, value := range []string{"", " ", ",", `""`, "${goosefs.master.bind.host}"} {
				_, err := loadArgs(nil, name+"="+value)
				expectRefusal(t, name+"="+value, err, "may not be empty")
			}
			_, err := Check(name, " ")
			expectRefusal(t, name, err, "may not be empty")
		}
	}
}

func fillTemplateOf(p Property) string {
	if p.Template {
		return fillTemplate(p.Name, "hive")
	}
	return p.Name
}

func TestSecuritySettings(t *testing.T) {
	const unknown = "no such security setting"
	env := map[string]string{"ON": "true", "BLANK": " ", "LOOP": "${LOOP}"}
	for arg, want := range map[string]string{
		permissionsProperty:                                  "may not be empty",
		permissionsProperty + "=yes":                         "write true or false",
		permissionsProperty + "=${ON}":                       "",
		permissionsProperty + "=${UNSET}":                    "the variable UNSET",
		permissionsProperty + "=${BLANK}":                    "the variable BLANK",
		permissionsProperty + "=${LOOP}":                     "the variable LOOP",
		"goosefs.security.tls.folder=${ON}/${UNSET}/tls":     "the variable UNSET",
		"alluxio.security.authorization.permission.enabled=": "may not be empty",
		"--token-file= ":                                     "the value is empty",
		networksProperty + "=":                               "",
		networksProperty + "=${UNSET}":                       "",
		networksProperty + "=10.1.0.0/16, ::1":               "",
		networksProperty + "=10.1.0.0/33":                    "is not a network",
		mappingProperty + "=a.b.IdentityUserGroupsMapping":   "",
		mappingProperty + "=LdapGroupsMapping":               "write ShellBasedUnixGroupsMapping",

		"goosefs.security.authorization.permision.enabled=true":         permissionsProperty + "?",
		"goosefs.security.authorization.permision.enabled=":             permissionsProperty + "?",
		"alluxio.security.authorization.permissions.enabled=true":       permissionsProperty + "?",
		"goosefs.master.security.authorization.permission.enabled=true": permissionsProperty + "?",
		"goosefs.permissions.enabled=true":                              permissionsProperty + "?",
		"GOOSEFS_SECURITY_TLS_MODE=REQUIRED":                            tlsModeProperty + "?",
		"GooseFS.Security.TLS.Mode=REQUIRED":                            tlsModeProperty + "?",
		"security.tls.mode=REQUIRED":                                    tlsModeProperty + "?",
		"goosefs.proxy.tls.mode=REQUIRED":                               tlsModeProperty + "?",
		"goosefs.tls.folder=/tls":                                       tlsFolderProperty + "?",
		"goosefs.master.secret.key.file=/key":                           "goosefs.master.secrets.key.file?",
		"goosefs.master.security.impersonation.hive.user=*":             unknown,
		"goosefs.security.authorization.plugins.enabled=true":           unknown,
		"gosefs.securty.anything=1":                                     unknown,
		"alluxio.network.tls.enabled=true":                              unknown,
		"goosefs.web.ssl.enabled=true":                                  unknown,

		"alluxio.master.security.impersonation.root.users=*":                           "",
		"alluxio.security.stale.channel.purge.interval=365d":                           "",
		"alluxio.security.underfs.hdfs.kerberos.client.principal=a":                    "",
		"goosefs.underfs.web.ssl.truststore=/ca":                                       "",
		"goosefs.master.mount.table.root.option.hadoop.security.authentication=simple": "",
		"hadoop.security.group.mapping.class=x":                                        "",
		"java.security.egd=file:/dev/urandom":                                          "",
		"dfs.permissions.enabled=true":                                                 "",
		"goosefs.master.hostnam=m1":                                                    "",
		"goosefs.master.hostname=":                                                     "",
		"...=1":                                                                        "",
	} {
		_, err := loadArgs(env, arg)
		expectRefusal(t, arg, err, want)
		if name, value, _ := strings.Cut(arg, "="); !strings.Contains(arg, "${") && !strings.HasPrefix(arg, "--") {
			_, err = Check(name, value)
			expectRefusal(t, "Check of "+arg, err, want)
		}
	}
}

func TestEmptySecuritySettingOverrides(t *testing.T) {
	_, err := loadArgs(nil, permissionsProperty+"=true", permissionsProperty+"=")
	expectRefusal(t, "empty last", err, "may not be empty")
	_, err = loadArgs(nil, permissionsProperty+"=", permissionsProperty+"=true")
	expectRefusal(t, "empty first", err, "")
	if c, err := loadArgs(nil, networksProperty+"=10.0.0.0/8", networksProperty+"="); err != nil || len(c.List(networksProperty)) > 0 {
		t.Errorf("the networks stay: %v", err)
	}
}

func TestEmptySecurityVariable(t *testing.T) {
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, SiteFile), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	t.Setenv("GOOSEFS_TLS_MODE", "")
	_, _, err := Load(Input{ConfDir: dir})
	expectRefusal(t, "an empty variable", err, "GOOSEFS_TLS_MODE: "+tlsModeProperty+": a security setting may not be empty")
}

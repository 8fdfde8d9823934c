package hdfs

import (
	"bytes"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"goosefs/internal/host"
	"goosefs/test/need"
	"goosefs/test/wait"
	"goosefs/ufs/ufstest"
)

const realm = "GOOSEFS.TEST"

// kdc starts MIT Kerberos with some principals, all in one keytab.
func kdc(t *testing.T) (krb5conf, keytab string) {
	t.Helper()
	dir := t.TempDir()
	programs := map[string]string{}
	for _, name := range []string{"krb5kdc", "kdb5_util", "kadmin.local"} {
		path, err := exec.LookPath(name)
		if err != nil {
			if path, err = exec.LookPath("/usr/sbin/" + name); err != nil {
				skip(t, name+" is not installed")
			}
		}
		programs[name] = path
	}
	address := host.ReservedAddress(t)
	krb5conf, keytab = filepath.Join(dir, "krb5.conf"), filepath.Join(dir, "keytab")
	must(t, os.WriteFile(krb5conf, fmt.Appendf(nil, `[libdefaults]
	default_realm = %[1]s
	dns_lookup_kdc = false
	dns_lookup_realm = false
	dns_canonicalize_hostname = false
	rdns = false
	udp_preference_limit = 1
[realms]
	%[1]s = {
		kdc = %[2]s
	}
`, realm, address), 0o644))
	must(t, os.WriteFile(filepath.Join(dir, "kdc.conf"), fmt.Appendf(nil, `[kdcdefaults]
	kdc_listen = %[2]s
	kdc_tcp_listen = %[2]s
[realms]
	%[1]s = {
		database_name = %[3]s/principal
		key_stash_file = %[3]s/stash
	}
[logging]
	kdc = FILE:%[3]s/log
`, realm, address, dir), 0o644))
	command := func(name string, arguments ...string) *exec.Cmd {
		cmd := exec.Command(programs[name], arguments...)
		cmd.Env = append(os.Environ(), "KRB5_CONFIG="+krb5conf, "KRB5_KDC_PROFILE="+dir+"/kdc.conf")
		return cmd
	}
	run := func(name string, arguments ...string) {
		t.Helper()
		if out, err := command(name, arguments...).CombinedOutput(); err != nil {
			t.Fatalf("%s %v: %v %s", name, arguments, err, out)
		}
	}
	run("kdb5_util", "create", "-s", "-r", realm, "-P", "not a secret")
	for _, principal := range []string{"hdfs/localhost", "HTTP/localhost", "ann"} {
		run("kadmin.local", "-q", "addprinc -randkey "+principal)
		run("kadmin.local", "-q", "ktadd -k "+keytab+" "+principal)
	}
	server := command("krb5kdc", "-n")
	server.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	must(t, server.Start())
	t.Cleanup(func() { server.Process.Kill(); server.Wait() })
	for deadline := time.Now().Add(wait.Limit); ; time.Sleep(20 * time.Millisecond) {
		if c, err := net.Dial("tcp", address); err == nil {
			c.Close()
			return krb5conf, keytab
		} else if time.Now().After(deadline) {
			t.Fatalf("krb5kdc does not listen: %v", err)
		}
	}
}

// A cluster that wants Kerberos and encrypts everything on its way.
func TestKerberos(t *testing.T) {
	need.Long(t, "needs an installed server")
	krb5conf, keytab := kdc(t)
	c := start(t, "pair=false", "java.security.krb5.conf="+krb5conf,
		"hadoop.security.authentication=kerberos", "dfs.block.access.token.enable=true", "ignore.secure.ports.for.testing=true",
		"dfs.data.transfer.protection=privacy", "dfs.encrypt.data.transfer=true", "dfs.encrypt.data.transfer.cipher.suites=AES/CTR/NoPadding",
		"dfs.namenode.kerberos.principal=hdfs/localhost@"+realm, "dfs.namenode.keytab.file="+keytab,
		"dfs.datanode.kerberos.principal=hdfs/localhost@"+realm, "dfs.datanode.keytab.file="+keytab,
		"dfs.web.authentication.kerberos.principal=HTTP/localhost@"+realm, "dfs.web.authentication.kerberos.keytab="+keytab)
	path, given := c.folder(t)
	c.do(t, "chmod", path, "777")
	given[optionPrincipal], given[optionKeytab], given[optionKrb5] = "ann@"+realm, keytab, krb5conf
	uri := "hdfs://localhost:" + c.do(t, "port", "0") + path
	u := mount(t, uri, given)
	data := ufstest.Bytes(200_000)
	info := write(t, u, "f", data)
	if info.Owner != "ann" {
		t.Errorf("the file is %s's", info.Owner)
	}
	got, err := ufstest.Read(t.Context(), u, "f", info.Version, 10, 199_990)
	if err != nil || !bytes.Equal(got, data[10:]) {
		t.Errorf("%d bytes, %v", len(got), err)
	}

	given[optionPrincipal] = "eve@" + realm
	_, err = impatient(mount(t, uri, given)).Stat(t.Context(), "f")
	ufstest.WantErrno(t, err, syscall.EACCES)
	if !strings.Contains(err.Error(), "eve") {
		t.Error(err)
	}

	u = mount(t, uri, map[string]string{optionUser: "ann"}) // without Kerberos
	_, err = impatient(u).Stat(t.Context(), "f")
	ufstest.WantErrno(t, err, syscall.EACCES)
	if !strings.Contains(err.Error(), optionKeytab) {
		t.Errorf("the error does not say what helps: %v", err)
	}
}

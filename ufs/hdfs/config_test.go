package hdfs

import (
	"bytes"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"goosefs/internal/host"
	"goosefs/test/need"
	"goosefs/test/ufstest"
	"goosefs/test/wait"
	"goosefs/ufs"
	"goosefs/ufs/options"
)

const site = `<?xml version="1.0"?>
<configuration>
  <property><name>fs.defaultFS</name><value>hdfs://east</value></property>
  <property><name>dfs.ha.namenodes.east</name><value>a, b</value></property>
  <property><name>dfs.namenode.rpc-address.east.a</name><value>${first}:9000</value></property>
  <property><name>dfs.namenode.rpc-address.east.b</name><value>n2</value></property>
  <property><name>dfs.namenode.rpc-address.west</name><value>w:9000</value></property>
  <property><name>first</name><value>n1</value></property>
  <property><name>dfs.ha.namenodes.half</name><value>a</value></property>
</configuration>`

func textFile(t *testing.T, name, text string) string {
	path := filepath.Join(t.TempDir(), name)
	must(t, os.WriteFile(path, []byte(text), 0o644))
	return path
}

func TestConfigure(t *testing.T) {
	file := textFile(t, "hdfs-site.xml", site)
	env := map[string]string{"HADOOP_CONF_DIR": filepath.Dir(file), "HADOOP_USER_NAME": "ann"}
	for _, test := range []struct {
		uri    string
		given  options.Values
		env    map[string]string
		nodes  string
		root   string
		hdfsAs string
	}{
		{"hdfs://east/data/a%20b/", nil, env, "n1:9000 n2:8020", "/data/a b", "ann"},
		{"hdfs:///", nil, env, "n1:9000 n2:8020", "", "ann"},
		{"hdfs://west/x", options.Values{optionUser: "eve"}, env, "w:9000", "/x", "eve"},
		{"hdfs://west/x", options.Values{"dfs.namenode.rpc-address.west": "other:1"}, env, "other:1", "/x", "ann"},
		{"HDFS://host/100%", nil, nil, "host:8020", "/100%", "root"},
		{"hdfs://[::1]:9000", nil, nil, "[::1]:9000", "", "root"},
		{"hdfs://east", options.Values{optionFiles: file}, nil, "n1:9000 n2:8020", "", "root"},
	} {
		c, err := configure(test.uri, test.given, func(name string) string { return test.env[name] }, "root")
		if err != nil || strings.Join(c.nameNodes, " ") != test.nodes || c.root != test.root || c.user != test.hdfsAs {
			t.Errorf("%s: %v %q %q, %v", test.uri, c.nameNodes, c.root, c.user, err)
		}
	}
	c, err := configure("hdfs://h", options.Values{socketTimeout: "1500", replication: "2", blockSize: "128m"}, os.Getenv, "root")
	if err != nil || c.silence != 1500*time.Millisecond || c.connect != 5*time.Second || c.replication != 2 || c.blockSize != 128<<20 {
		t.Errorf("%+v, %v", c, err)
	}
}

func TestNewRefuses(t *testing.T) {
	t.Setenv("HADOOP_CONF_DIR", "")
	t.Setenv("HADOOP_HOME", "")
	file := textFile(t, "hdfs-site.xml", site)
	for _, test := range []struct {
		uri   string
		given map[string]string
		says  string
	}{
		{"hdfs:///x", nil, "fs.defaultFS"},
		{"hdfs://ann@h/x", nil, optionUser},
		{"hdfs://h/a/../b", nil, "path"},
		{"http://h/", nil, "not an hdfs://"},
		{"hdfs://half", map[string]string{optionFiles: file}, "dfs.namenode.rpc-address.half.a is not set"},
		{"hdfs://h", map[string]string{optionFiles: "/no/such.xml"}, "/no/such.xml"},
		{"hdfs://h", map[string]string{optionFiles: textFile(t, "a.xml", "<configuration>")}, "a.xml"},
		{"hdfs://h", map[string]string{"goosefs.underfs.hdfs.usr": "x"}, "did you mean " + optionUser},
		{"hdfs://h", map[string]string{"hadoop.security.authentication": "kerberos"}, optionKeytab},
		{"hdfs://h", map[string]string{optionPrincipal: "g@R", optionKeytab: "/k"}, nameNodeSPN},
		{"hdfs://h", map[string]string{replication: "many"}, replication},
		{"hdfs://h", map[string]string{blockSize: "1000"}, "512"},
	} {
		_, err := New(test.uri, test.given, nil)
		if ufs.Errno(err) != syscall.EINVAL || !strings.Contains(err.Error(), test.says) {
			t.Errorf("%s %v: %v", test.uri, test.given, err)
		}
	}
}

func TestOptions(t *testing.T) {
	names := Options().Names()
	if unique := slices.Compact(slices.Clone(names)); len(unique) != len(names) {
		t.Errorf("a name is there twice: %v", names)
	}
	for _, o := range Options() {
		if !strings.HasSuffix(o.Meaning, ".") || o.Unused && o.Default != "" {
			t.Errorf("%+v", o)
		}
	}
}

func TestWithSync(t *testing.T) {
	packet := func(last byte, more ...byte) []byte {
		header := append([]byte{0x09, 1, 0, 0, 0, 0, 0, 0, 0, 0x11, 2, 0, 0, 0, 0, 0, 0, 0, 0x18, last, 0x25, 0, 0, 0, 0}, more...)
		return append([]byte{0, 0, 0, 4, 0, byte(len(header))}, header...)
	}
	if got := withSync(packet(1)); !slices.Equal(got, packet(1, 0x28, 1)) {
		t.Errorf("the last packet: % x", got)
	}
	for _, other := range [][]byte{packet(0), append(packet(0), "data"...), []byte("heartbeat"), nil} {
		if got := withSync(other); !slices.Equal(got, other) {
			t.Errorf("another packet was changed: % x", got)
		}
	}
	if !startsBlock([]byte{0, 28, 80, 1, 7}) || startsBlock([]byte{0, 28, 81, 1, 7}) || startsBlock([]byte{0, 28, 80, 9, 7}) {
		t.Error("requests to write are not told from others")
	}
}

// exception is an answer of a name node's.
type exception string

func (e exception) Error() string     { return string(e) }
func (e exception) Method() string    { return "call" }
func (e exception) Desc() string      { return "ERROR_APPLICATION" }
func (e exception) Exception() string { return string(e) }
func (e exception) Message() string   { return "why\n\tat a.stack.Trace" }

func TestReasons(t *testing.T) {
	u := &UFS{config: config{nameNodes: []string{"n:1"}, user: "ann"}}
	for class, want := range map[string]syscall.Errno{
		"java.io.FileNotFoundException":                                                  syscall.ENOENT,
		"org.apache.hadoop.hdfs.protocol.DSQuotaExceededException":                       syscall.EDQUOT,
		"org.apache.hadoop.hdfs.protocol.FSLimitException$PathComponentTooLongException": syscall.ENAMETOOLONG,
		"org.apache.hadoop.ipc.RetriableException":                                       syscall.EAGAIN,
		"java.io.IOException":                                                            syscall.EIO,
	} {
		err := u.explain(t.Context(), "stat", "f", exception(class))
		if ufs.Errno(err) != want || strings.Contains(err.Error(), "Trace") || !strings.Contains(err.Error(), "why") {
			t.Errorf("%s: %v", class, err)
		}
	}
	err := u.explain(t.Context(), "stat", "f", errors.New("no available namenodes: dial tcp: lookup n: no such host"))
	if !strings.Contains(err.Error(), optionFiles) || !ufs.Retryable(err) {
		t.Errorf("an unknown nameservice: %v", err)
	}
}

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

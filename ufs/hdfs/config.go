package hdfs

import (
	"encoding/xml"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"goosefs/ufs"
	"goosefs/ufs/options"

	"github.com/colinmarc/hdfs/v2/hadoopconf"
	krb5 "github.com/jcmturner/gokrb5/v8/client"
	krb5conf "github.com/jcmturner/gokrb5/v8/config"
	"github.com/jcmturner/gokrb5/v8/keytab"
)

// config is what a mount's URI, its options, Hadoop's files and the environment say together.
type config struct {
	authority string // as in the URI
	root      string // absolute path, without a trailing slash
	nameNodes []string
	user      string
	hadoop    hadoopconf.HadoopConf

	principal, keytab, krb5 string // principal "": simple authentication

	connect, silence time.Duration
	replication      int   // 0: the cluster's
	blockSize        int64 // 0: the cluster's
}

// configure reads a mount's configuration. getenv is the environment, and who the process's user.
func configure(uri string, values options.Values, getenv func(string) string, who string) (c config, err error) {
	if c.authority, c.root, err = split(uri); err != nil {
		return c, err
	}
	if c.hadoop, err = readFiles(files(values, getenv)); err != nil {
		return c, err
	}
	for name, value := range values {
		c.hadoop[name] = value
	}
	c.expand()
	if c.nameNodes, err = c.resolve(c.authority); err != nil {
		return c, err
	}
	first := func(texts ...string) string {
		for _, text := range texts {
			if text != "" {
				return text
			}
		}
		return ""
	}
	c.user = first(c.hadoop[optionUser], getenv("HADOOP_USER_NAME"), who)
	if err := c.kerberos(first(c.hadoop[optionKrb5], getenv("KRB5_CONFIG"), "/etc/krb5.conf")); err != nil {
		return c, err
	}
	return c, c.numbers()
}

// split takes a URI apart. Percent signs are decoded where they encode something.
func split(uri string) (authority, root string, err error) {
	scheme, rest, found := strings.Cut(uri, "://")
	if !found || !strings.EqualFold(scheme, "hdfs") {
		return "", "", invalid("not an hdfs:// URI")
	}
	authority, path, _ := strings.Cut(rest, "/")
	if strings.ContainsAny(authority, "@?#") {
		return "", "", invalid("an HDFS URI is hdfs://nameservice/path or hdfs://host:port/path; the user is the option " + optionUser)
	}
	if decoded, err := url.PathUnescape(path); err == nil {
		path = decoded
	}
	if path, err = ufs.CleanName(path); err != nil {
		return "", "", &ufs.Reason{Errno: ufs.Errno(err), Text: "the path of the URI is not one"}
	}
	if path != "" {
		root = "/" + path
	}
	return authority, root, nil
}

func invalid(text string) error { return &ufs.Reason{Errno: syscall.EINVAL, Text: text} }

// files are the places where Hadoop's files are; asked says that an option names them.
func files(values options.Values, getenv func(string) string) (places []string, asked bool) {
	if list := values.Or(optionFiles, ""); list != "" {
		return strings.FieldsFunc(list, func(r rune) bool { return strings.ContainsRune(":,; ", r) }), true
	}
	if dir := getenv("HADOOP_CONF_DIR"); dir != "" {
		return []string{dir}, false
	}
	if home := getenv("HADOOP_HOME"); home != "" {
		return []string{filepath.Join(home, "etc/hadoop")}, false
	}
	return nil, false
}

// readFiles reads Hadoop's files, a later one before an earlier. A folder stands for the two in it.
func readFiles(places []string, asked bool) (hadoopconf.HadoopConf, error) {
	all := hadoopconf.HadoopConf{}
	for _, place := range places {
		paths, needed := []string{place}, asked
		if info, err := os.Stat(place); err == nil && info.IsDir() {
			paths, needed = []string{filepath.Join(place, "core-site.xml"), filepath.Join(place, "hdfs-site.xml")}, false
		}
		for _, path := range paths {
			if err := readFile(path, all); err != nil && (needed || !errors.Is(err, fs.ErrNotExist)) {
				return nil, &ufs.Reason{Errno: syscall.EINVAL, Text: fmt.Sprintf("Hadoop's configuration: %v (the option %s says where it is)", err, optionFiles)}
			}
		}
	}
	return all, nil
}

func readFile(path string, into hadoopconf.HadoopConf) error {
	text, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	var list struct {
		Properties []struct {
			Name  string `xml:"name"`
			Value string `xml:"value"`
		} `xml:"property"`
	}
	if err := xml.Unmarshal(text, &list); err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	for _, p := range list.Properties {
		into[strings.TrimSpace(p.Name)] = strings.TrimSpace(p.Value)
	}
	return nil
}

var reference = regexp.MustCompile(`\$\{[^${}]+\}`)

// expand replaces ${name} by the property of that name, as Hadoop does; what has none stays.
func (c *config) expand() {
	for name, value := range c.hadoop {
		for range 20 { // Hadoop's own bound
			next := reference.ReplaceAllStringFunc(value, func(ref string) string {
				if text, ok := c.hadoop[ref[2:len(ref)-1]]; ok {
					return text
				}
				return ref
			})
			if next == value {
				break
			}
			value = next
		}
		c.hadoop[name] = value
	}
}

// resolve gives the addresses of the name nodes that an authority means.
func (c *config) resolve(authority string) ([]string, error) {
	if authority == "" {
		_, rest, _ := strings.Cut(c.hadoop[defaultFS], "://")
		if authority, _, _ = strings.Cut(rest, "/"); authority == "" {
			return nil, invalid("hdfs:/// means the cluster of the property " + defaultFS + ", which is not set")
		}
	}
	ids := strings.FieldsFunc(c.hadoop[haNameNodes+authority], func(r rune) bool { return r == ',' || r == ' ' })
	if len(ids) == 0 {
		if address := c.hadoop[rpcAddress+"."+authority]; address != "" {
			return []string{hostPort(address)}, nil
		}
		return []string{hostPort(authority)}, nil
	}
	var all []string
	for _, id := range ids {
		key := rpcAddress + "." + authority + "." + id
		if c.hadoop[key] == "" {
			return nil, invalid("the property " + key + " is not set: it says where a name node of " + authority + " listens")
		}
		all = append(all, hostPort(c.hadoop[key]))
	}
	return all, nil
}

// hostPort adds the port that name nodes have by default.
func hostPort(address string) string {
	if _, rest, found := strings.Cut(address, "://"); found {
		address = rest
	}
	if _, _, err := net.SplitHostPort(address); err != nil {
		return net.JoinHostPort(strings.Trim(address, "[]"), "8020")
	}
	return address
}

// kerberos reads what a login needs, if one is wanted.
func (c *config) kerberos(krb5 string) error {
	wanted := strings.EqualFold(c.hadoop[authentication], "kerberos") || c.hadoop[optionPrincipal] != ""
	if !wanted {
		return nil
	}
	c.principal, c.keytab, c.krb5 = c.hadoop[optionPrincipal], c.hadoop[optionKeytab], krb5
	if c.principal == "" || c.keytab == "" {
		return invalid("the cluster wants Kerberos: set the options " + optionPrincipal + " and " + optionKeytab)
	}
	if c.hadoop[nameNodeSPN] == "" {
		return invalid("Kerberos needs the property " + nameNodeSPN + ", the principal of the name nodes")
	}
	c.hadoop[authentication] = "kerberos"
	return nil
}

// numbers reads the options that are numbers.
func (c *config) numbers() (err error) {
	count := func(key string, fallback int64) int64 {
		text := c.hadoop[key]
		if text == "" {
			return fallback
		}
		n, wrong := strconv.ParseInt(text, 10, 64)
		if wrong != nil || n <= 0 || n > 1<<31 {
			err = invalid(key + "=" + text + ": not a number above 0")
		}
		return n
	}
	c.connect = time.Duration(count(connectTimeout, 5000)) * time.Millisecond
	c.silence = time.Duration(count(socketTimeout, 60_000)) * time.Millisecond
	c.replication = int(count(replication, 0))
	if text := c.hadoop[blockSize]; text != "" {
		if c.blockSize, _ = options.Values(c.hadoop).Size(blockSize); c.blockSize <= 0 || c.blockSize%512 != 0 {
			err = invalid(blockSize + "=" + text + ": not a size that is a multiple of 512 bytes")
		}
	}
	return err
}

// login is the Kerberos login of a mount. It is made at the first connection, and renews itself.
type login struct {
	mu   sync.Mutex
	done *krb5.Client
}

func (l *login) client(c config) (*krb5.Client, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.done != nil {
		return l.done, nil
	}
	refused := func(what string, err error) error {
		return &ufs.Reason{Errno: syscall.EACCES, Text: fmt.Sprintf("Kerberos: %s: %v", what, err)}
	}
	conf, err := krb5conf.Load(c.krb5)
	if err != nil {
		return nil, refused(c.krb5, err)
	}
	keys, err := keytab.Load(c.keytab)
	if err != nil {
		return nil, refused("the keytab "+c.keytab, err)
	}
	user, realm, found := strings.Cut(c.principal, "@")
	if !found {
		realm = conf.LibDefaults.DefaultRealm
	}
	client := krb5.NewWithKeytab(user, realm, keys, conf, krb5.DisablePAFXFAST(true))
	if err := client.Login(); err != nil {
		return nil, refused("the login of "+c.principal, err)
	}
	l.done = client
	return client, nil
}

// end forgets the login.
func (l *login) end() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.done != nil {
		l.done.Destroy()
		l.done = nil
	}
}

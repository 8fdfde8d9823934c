// Package hdfs is the under file system of a folder in HDFS, reached by Hadoop's own
// protocols: hdfs://nameservice/path or hdfs://host:port/path.
//
// A version is the file's id, its length and its time of modification. It is compared
// before the first byte of a range and again after the last, so a file that is
// replaced or appended to meanwhile is ESTALE. It outlives a rename.
//
// The name node answers one call at a time on a connection, so there is a pool of
// connections (see pool). A read or a write keeps one to itself until it ends. The
// name node that answered last is tried first; a standby one sends us to the next.
//
// Files that are encrypted by a key server, or erasure-coded, are listed, but neither
// read nor written: the bytes on the data nodes are not those of the file.
package hdfs

import (
	"context"
	"io/fs"
	"log/slog"
	"os"
	"os/user"
	"sync"
	"syscall"
	"time"

	"goosefs/ufs"
	"goosefs/ufs/link"
	"goosefs/ufs/options"

	"github.com/colinmarc/hdfs/v2"
)

// UFS is one mounted folder. Make it with New.
type UFS struct {
	config config
	base   string // the URI, for errors
	log    *slog.Logger
	warned sync.Map // kinds of trouble already logged at warning level: string → struct{}
	pool   pool
	link   *link.Link // only repeats calls; masters and workers put theirs in front for a window
}

var (
	_ ufs.UFS      = (*UFS)(nil)
	_ ufs.Capacity = (*UFS)(nil)
	_ ufs.Sweeper  = (*UFS)(nil)
)

// New mounts the folder at a URI with the given options (see Options). It reads
// Hadoop's files and does not connect to anything. log may be nil.
func New(uri string, given map[string]string, log *slog.Logger) (*UFS, error) {
	if log == nil {
		log = slog.New(slog.DiscardHandler)
	}
	values, _, err := Options().Read(given)
	if err != nil {
		return nil, &fs.PathError{Op: "mount", Path: uri, Err: err}
	}
	who := ""
	if u, err := user.Current(); err == nil {
		who = u.Username
	}
	c, err := configure(uri, values, os.Getenv, who)
	if err != nil {
		return nil, &fs.PathError{Op: "mount", Path: uri, Err: err}
	}
	u := &UFS{config: c, base: "hdfs://" + c.authority + c.root, log: log, link: link.New(link.Options{Retry: ufs.Retry{Attempts: 6, Base: 200 * time.Millisecond}})}
	u.pool.config = c
	return u, nil
}

// Close ends the connections that nobody uses. Readers and writers that are open go on.
func (u *UFS) Close() error {
	u.pool.close()
	u.pool.login.end()
	return nil
}

// Capacity is that of the whole cluster.
func (u *UFS) Capacity(ctx context.Context) (total, used int64, err error) {
	err = u.ask(ctx, "statfs", "", func(c *hdfs.Client) error {
		info, err := c.StatFs()
		total, used = int64(info.Capacity), int64(info.Used)
		return err
	})
	return total, used, err
}

// ask runs f, which changes nothing, and again as long as the trouble may pass.
func (u *UFS) ask(ctx context.Context, op, name string, f func(*hdfs.Client) error) error {
	return u.link.Do(ctx, func(ctx context.Context) error {
		s, err := u.pool.get(ctx)
		if err == nil {
			err = s.do(ctx, f)
			u.pool.put(s)
		}
		return u.explain(ctx, op, name, err)
	})
}

// change runs f, which changes something, and again only if the name node has certainly not done it.
func (u *UFS) change(ctx context.Context, op, name string, f func(*hdfs.Client) error) (err error) {
	u.link.Do(ctx, func(ctx context.Context) error {
		s, failure := u.pool.get(ctx)
		if failure == nil {
			failure = s.do(ctx, f)
			u.pool.put(s)
		}
		err = u.explain(ctx, op, name, failure)
		if notDone(failure) {
			return err
		}
		return nil
	})
	return err
}

// path is a name's path in HDFS.
func (u *UFS) path(name string) string {
	switch {
	case name != "":
		return u.config.root + "/" + name
	case u.config.root != "":
		return u.config.root
	}
	return "/"
}

// uri is a name's URI, for errors.
func (u *UFS) uri(name string) string { return "hdfs://" + u.config.authority + u.path(name) }

// clean checks a name; those of unfinished objects are not to be had.
func (u *UFS) clean(op, name string) (string, error) {
	cleaned, err := ufs.CleanName(name)
	if err == nil && isTemp(ufs.Base(cleaned)) {
		err = syscall.EINVAL
	}
	if err != nil {
		return "", &fs.PathError{Op: op, Path: u.base + "/" + name, Err: err}
	}
	return cleaned, nil
}

// cleanTarget is clean for a name that is to be changed: the base is not.
func (u *UFS) cleanTarget(op, name string) (string, error) {
	name, err := u.clean(op, name)
	if err == nil && name == "" {
		err = &fs.PathError{Op: op, Path: u.uri(""), Err: syscall.EBUSY}
	}
	return name, err
}

// warn logs the first trouble of a kind in this mount as a warning and the rest for debugging.
func (u *UFS) warn(kind string, args ...any) {
	level := slog.LevelDebug
	if _, known := u.warned.LoadOrStore(kind, struct{}{}); !known {
		level = slog.LevelWarn
	}
	u.log.Log(context.Background(), level, kind, args...)
}

// The options that this package reads by name.
const (
	optionFiles     = "goosefs.underfs.hdfs.configuration"
	optionUser      = "goosefs.underfs.hdfs.user"
	optionPrincipal = "goosefs.security.underfs.hdfs.kerberos.client.principal"
	optionKeytab    = "goosefs.security.underfs.hdfs.kerberos.client.keytab.file"
	optionKrb5      = "goosefs.hadoop.security.krb5.conf"

	defaultFS      = "fs.defaultFS"
	haNameNodes    = "dfs.ha.namenodes."
	rpcAddress     = "dfs.namenode.rpc-address"
	authentication = "hadoop.security.authentication"
	nameNodeSPN    = "dfs.namenode.kerberos.principal"
	dataProtection = "dfs.data.transfer.protection"
	socketTimeout  = "dfs.client.socket-timeout"
	connectTimeout = "ipc.client.connect.timeout"
	replication    = "dfs.replication"
	blockSize      = "dfs.blocksize"
)

// Options are all the options of an HDFS mount. Hadoop's properties count before the
// same ones in Hadoop's files.
func Options() options.Table {
	return options.Table{
		{Name: optionFiles, Aliases: []string{"alluxio.underfs.hdfs.configuration"}, Default: "$HADOOP_CONF_DIR, or $HADOOP_HOME/etc/hadoop",
			Meaning: "Where core-site.xml and hdfs-site.xml are: files or folders, separated by colons."},
		{Name: optionUser, Aliases: []string{"hadoop.user.name"}, Default: "$HADOOP_USER_NAME, or the user of the process",
			Meaning: "The user that HDFS sees, unless Kerberos is used."},
		{Name: optionPrincipal, Aliases: []string{"alluxio.security.underfs.hdfs.kerberos.client.principal"},
			Meaning: "The Kerberos principal to log in as, as in goosefs@EXAMPLE.COM."},
		{Name: optionKeytab, Aliases: []string{"alluxio.security.underfs.hdfs.kerberos.client.keytab.file"},
			Meaning: "The keytab file with the principal's key."},
		{Name: optionKrb5, Aliases: []string{"alluxio.hadoop.security.krb5.conf", "java.security.krb5.conf"}, Default: "$KRB5_CONFIG, or /etc/krb5.conf",
			Meaning: "Kerberos's configuration file."},

		{Name: defaultFS, Aliases: []string{"fs.default.name"}, Meaning: "The cluster that hdfs:///path means."},
		{Name: "dfs.nameservices", Meaning: "The names of clusters; each needs the two options below, or the second alone."},
		{Name: haNameNodes + "{nameservice}", Meaning: "The ids of a cluster's name nodes, separated by commas."},
		{Name: rpcAddress + ".{nameservice}.{id}", Aliases: []string{rpcAddress + ".{nameservice}"}, Meaning: "Where a name node listens, host:port."},
		{Name: authentication, Default: "simple", Meaning: "simple or kerberos."},
		{Name: nameNodeSPN, Meaning: "The principal of the name nodes; _HOST in it stands for the name of each."},
		{Name: dataProtection, Meaning: "How data is protected on its way: authentication, or privacy, by AES. Files cannot be read with integrity."},
		{Name: "dfs.encrypt.data.transfer", Default: "false", Meaning: "Encrypts data on its way."},
		{Name: "dfs.client.use.datanode.hostname", Default: "false", Meaning: "Connects to data nodes by name instead of address."},
		{Name: connectTimeout, Default: "5000", Meaning: "How long connecting to a node may take, in milliseconds."},
		{Name: socketTimeout, Default: "60000", Meaning: "How long a node may be silent, in milliseconds."},
		{Name: replication, Default: "the cluster's", Meaning: "The number of copies of a new file."},
		{Name: blockSize, Aliases: []string{"dfs.block.size"}, Default: "the cluster's", Meaning: "The size of a new file's blocks, as in 134217728 or 128m."},

		{Name: "goosefs.underfs.hdfs.impl", Aliases: []string{"alluxio.underfs.hdfs.impl", "fs.hdfs.impl", "fs.AbstractFileSystem.hdfs.impl"}, Unused: true,
			Meaning: "There is one client, and no Java class."},
		{Name: "goosefs.underfs.hdfs.prefixes", Aliases: []string{"alluxio.underfs.hdfs.prefixes"}, Unused: true, Meaning: "Only hdfs:// is HDFS."},
		{Name: "goosefs.underfs.hdfs.remote", Aliases: []string{"alluxio.underfs.hdfs.remote"}, Unused: true, Meaning: "Data nodes are treated as remote."},
		{Name: "goosefs.underfs.version", Aliases: []string{"alluxio.underfs.version"}, Unused: true, Meaning: "The protocol is the same for all versions from 2.2 on."},
		{Name: "goosefs.security.underfs.hdfs.impersonation.enabled", Aliases: []string{"alluxio.security.underfs.hdfs.impersonation.enabled"}, Unused: true,
			Meaning: "HDFS always sees the one user of the mount."},
		{Name: "dfs.client.failover.proxy.provider.{nameservice}", Unused: true, Meaning: "All name nodes are tried, the last active one first."},

		{Name: "hadoop.rpc.protection", Refused: true, Harmless: []string{"authentication"},
			Meaning: "With Kerberos, calls get the strongest protection that the name node offers; a mount cannot insist on one."},
		{Name: "dfs.encrypt.data.transfer.cipher.suites", Refused: true, Harmless: []string{"AES/CTR/NoPadding"}, Meaning: "Data is encrypted by AES only."},
		{Name: "dfs.encrypt.data.transfer.algorithm", Aliases: []string{"dfs.encrypt.data.transfer.cipher.key.bitlength"}, Refused: true,
			Meaning: "The data nodes choose the cipher and its keys."},
		{Name: "hadoop.security.key.provider.path", Aliases: []string{"dfs.encryption.key.provider.uri"}, Refused: true, Meaning: "Encryption zones are not supported."},
		{Name: "hadoop.security.credential.provider.path", Refused: true, Meaning: "Java's key stores are not read."},
		{Name: "hadoop.ssl.{option}", Aliases: []string{"ssl.client.{option}", "dfs.client.https.{option}"}, Refused: true, Harmless: []string{"false"},
			Meaning: "HDFS is reached by its RPC protocol, which has no TLS."},
	}
}

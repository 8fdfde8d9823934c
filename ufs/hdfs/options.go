package hdfs

import "goosefs/ufs/options"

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

package conf

// ufsProperties are those of under file systems. They may be set for all mounts
// here, and for one mount by an option of the mount. Masters pass them on to workers.
func ufsProperties() []Property {
	rows := []Property{
		{Name: "goosefs.underfs.web.connection.timeout", Aliases: []string{"goosefs.underfs.web.connnection.timeout"}, Type: Duration, Default: "60s",
			Meaning: "The timeout for the answer of a web server. GooseFS spells it connnection; both are read."},
		{Name: "goosefs.underfs.web.parent.names", Type: List, Default: "Parent Directory,..,../",
			Meaning: "The texts of links to the parent folder on an index page. Links to a parent folder are also recognized by their target."},
		{Name: "goosefs.underfs.web.titles", Type: List, Default: "Index of,Directory listing for",
			Meaning: "A page whose title starts with one of these texts is an index page."},
		{Name: "goosefs.underfs.web.connections.max", Type: Int, Default: "32",
			Meaning: "Not in GooseFS. The maximum number of connections from one process to one web server."},
		{Name: "goosefs.underfs.hdfs.configuration",
			Meaning: "The paths of Hadoop's core-site.xml and hdfs-site.xml, as files or folders, separated by colons. Not set: $HADOOP_CONF_DIR."},
		{Name: "goosefs.underfs.{option}", Template: true, Meaning: "Any other option of an under file system. It is passed on unchanged."},
		{Name: "fs.cosn.userinfo.secretId", Secret: true, Meaning: "COS: the id of the secret for buckets."},
		{Name: "fs.cosn.userinfo.secretKey", Secret: true, Meaning: "COS: the secret."},
		{Name: "fs.cosn.credentials.provider", Meaning: "COS: Hadoop's classes that say where the secret is looked for."},
		{Name: "fs.cosn.bucket.region", Meaning: "COS: the region of buckets, such as ap-guangzhou."},
		{Name: "fs.cosn.bucket.endpoint_suffix", Meaning: "COS: what follows the bucket in the name of its host, where the region does not say it."},
		{Name: "fs.cosn.upload.part.size", Meaning: "COS: the length of an upload's parts, such as 8MB."},
		{Name: "goosefs.underfs.s3.endpoint", Meaning: "S3: the address of the store, where it is not Amazon's."},
		{Name: "goosefs.underfs.s3.disable.dns.buckets", Meaning: "S3: true if the bucket is in the path of URLs, not in the host's name."},
		{Name: "aws.accessKeyId", Secret: true, Aliases: []string{"s3a.accessKeyId"}, Meaning: "S3: the access key for buckets."},
		{Name: "aws.secretKey", Secret: true, Aliases: []string{"s3a.secretKey"}, Meaning: "S3: its secret."},
	}
	for i := range rows {
		rows[i].Scope, rows[i].Live = Master, true
	}
	return rows
}

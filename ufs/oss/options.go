package oss

import (
	"slices"

	"goosefs/ufs/object/keys"
	"goosefs/ufs/options"
)

// The options that are read, by the first of their names.
const (
	endpoint   = "fs.oss.endpoint"
	region     = "fs.oss.region"
	secure     = "fs.oss.connection.secure.enabled"
	keyID      = "fs.oss.accessKeyId"
	keySecret  = "fs.oss.accessKeySecret"
	token      = "fs.oss.securityToken"
	keyFile    = "goosefs.underfs.oss.credentials.file"
	provider   = "fs.oss.credentials.provider"
	encryption = "fs.oss.server-side-encryption-algorithm"
)

func transfers() keys.OptionNames {
	return keys.OptionNames{
		PartSize: "fs.oss.multipart.upload.size", Uploads: "fs.oss.upload.active.blocks",
		CleanAge: "goosefs.underfs.oss.intermediate.upload.clean.age", Connections: "fs.oss.connection.maximum",
	}
}

// Options are all the options of an OSS mount, as the users of Hadoop, Alluxio and Fluid write them.
func Options() options.Table {
	return slices.Concat(options.Table{
		{Name: endpoint, Default: "$OSS_ENDPOINT, or the region's", Meaning: "host[:port] or URL of the store, without the bucket, such as oss-cn-hangzhou-internal.aliyuncs.com"},
		{Name: region, Default: "the endpoint's, or $OSS_REGION", Meaning: "region of the bucket, such as cn-hangzhou"},
		{Name: secure, Default: "true", Meaning: "use https; an endpoint that is a URL sets this itself"},
		{Name: keyID, Secret: true, Default: "$OSS_ACCESS_KEY_ID or $ALIBABA_CLOUD_ACCESS_KEY_ID", Meaning: "access key; without one, requests are not signed"},
		{Name: keySecret, Secret: true, Default: "$OSS_ACCESS_KEY_SECRET or $ALIBABA_CLOUD_ACCESS_KEY_SECRET", Meaning: "its secret"},
		{Name: token, Secret: true, Default: "$OSS_SESSION_TOKEN or $ALIBABA_CLOUD_SECURITY_TOKEN", Meaning: "token of temporary keys"},
		{Name: keyFile, Meaning: "file with the lines accessKeyId=, accessKeySecret= and securityToken=, read again when it changes"},
		{Name: provider, Meaning: "classes of Hadoop or JindoFS that say where keys are looked for: in the options or the environment. Others are refused"},
		{Name: encryption, Meaning: "AES256 for new files; without it the bucket decides"},
	}, transfers().Options(), options.Table{options.Rest("goosefs.underfs.oss.", "alluxio.underfs.oss.", "fs.oss.")})
}

package s3

import (
	"maps"
	"slices"

	"goosefs/ufs/limit"
	"goosefs/ufs/options"
)

// The options that are read, by the first of their names.
const (
	endpoint      = "goosefs.underfs.s3.endpoint"
	region        = "goosefs.underfs.s3.region"
	secure        = "goosefs.underfs.s3.secure.http.enabled"
	pathStyle     = "goosefs.underfs.s3.disable.dns.buckets"
	accessKey     = "aws.accessKeyId"
	secretKey     = "aws.secretKey"
	sessionToken  = "aws.sessionToken"
	provider      = "fs.s3a.aws.credentials.provider"
	keyFile       = "goosefs.underfs.s3.credentials.file"
	profile       = "goosefs.underfs.s3.credentials.profile"
	keyEndpoint   = "goosefs.underfs.s3.credentials.endpoint"
	tokenFile     = "goosefs.underfs.s3.web.identity.token.file"
	role          = "goosefs.underfs.s3.role.arn"
	stsEndpoint   = "goosefs.underfs.s3.sts.endpoint"
	requesterPays = "goosefs.underfs.s3.requester.pays.enabled"
	versioned     = "goosefs.underfs.s3.versions.enabled"
	listV1        = "goosefs.underfs.s3.list.objects.v1"
	encryption    = "goosefs.underfs.s3.encryption"
	encryptionKey = "goosefs.underfs.s3.encryption.key"
	storageClass  = "goosefs.underfs.s3.storage.class"
	partSize      = "goosefs.underfs.s3.upload.part.size"
	uploads       = "goosefs.underfs.s3.upload.threads"
	cleanAge      = "goosefs.underfs.s3.intermediate.upload.clean.age"
	connections   = "goosefs.underfs.s3.threads.max"
)

// Options are all the options of an S3 mount, as GooseFS's, Alluxio's and Hadoop's users write them.
func Options() options.Table {
	return slices.Concat(options.Table{
		{Name: endpoint, Aliases: []string{"alluxio.underfs.s3.endpoint", "fs.s3a.endpoint"}, Default: "s3.amazonaws.com", Meaning: "host[:port] or URL of the store, without the bucket"},
		{Name: region, Aliases: []string{"alluxio.underfs.s3.region", "alluxio.underfs.s3.endpoint.region", "fs.s3a.endpoint.region", "aws.region"}, Meaning: "region of the bucket; Amazon is asked for it, other stores get us-east-1"},
		{Name: secure, Aliases: []string{"alluxio.underfs.s3.secure.http.enabled", "fs.s3a.connection.ssl.enabled"}, Default: "true", Meaning: "https; a URL as endpoint says it itself"},
		{Name: pathStyle, Aliases: []string{"alluxio.underfs.s3.disable.dns.buckets", "fs.s3a.path.style.access"}, Default: "false for Amazon, else true", Meaning: "the bucket is in the path of URLs, not in the host's name"},
		{Name: accessKey, Aliases: []string{"s3a.accessKeyId", "fs.s3a.access.key", "fs.s3.awsAccessKeyId", "access-key"}, Secret: true, Meaning: "access key"},
		{Name: secretKey, Aliases: []string{"s3a.secretKey", "fs.s3a.secret.key", "fs.s3.awsSecretAccessKey", "secret-key"}, Secret: true, Meaning: "its secret"},
		{Name: sessionToken, Aliases: []string{"fs.s3a.session.token"}, Secret: true, Meaning: "token of temporary keys"},
		{Name: provider, Meaning: "a class of Hadoop's; one with Anonymous in its name: requests are not signed. Others have no effect: the options say where keys are"},
		{Name: keyFile, Default: "$AWS_SHARED_CREDENTIALS_FILE or ~/.aws/credentials", Meaning: "file with keys, read again when it changes"},
		{Name: profile, Default: "$AWS_PROFILE or default", Meaning: "section of that file"},
		{Name: keyEndpoint, Meaning: "URL that answers with temporary keys, as a cloud's metadata service does; none is ever asked that is not named here"},
		{Name: tokenFile, Default: "$AWS_WEB_IDENTITY_TOKEN_FILE", Meaning: "web identity: file with the token, read again for each new key"},
		{Name: role, Aliases: []string{"fs.s3a.assumed.role.arn"}, Default: "$AWS_ROLE_ARN", Meaning: "web identity: the role to take"},
		{Name: stsEndpoint, Aliases: []string{"fs.s3a.assumed.role.sts.endpoint"}, Default: "https://sts.amazonaws.com, or the region's", Meaning: "web identity: URL that gives keys for the token"},
		{Name: requesterPays, Aliases: []string{"fs.s3a.requester.pays.enabled"}, Default: "false", Meaning: "pay for requests to a bucket that wants it"},
		{Name: versioned, Default: "false", Meaning: "pin reads by version id, so that a file that is replaced can be read to its end; listings go through old versions, too"},
		{Name: listV1, Aliases: []string{"alluxio.underfs.s3.list.objects.v1"}, Default: "false", Meaning: "list by the older call, for stores without the newer one"},
		{Name: encryption, Aliases: []string{"fs.s3a.encryption.algorithm", "fs.s3a.server-side-encryption-algorithm"}, Meaning: "SSE-S3 (or AES256), SSE-KMS or SSE-C for new files; without it the bucket decides"},
		{Name: encryptionKey, Aliases: []string{"fs.s3a.encryption.key", "fs.s3a.server-side-encryption.key"}, Secret: true, Meaning: "id of the KMS key, or with SSE-C the key, 32 bytes in base64"},
		{Name: storageClass, Aliases: []string{"fs.s3a.create.storage.class"}, Meaning: "storage class of new files"},
		{Name: partSize, Aliases: []string{"alluxio.underfs.s3.streaming.upload.partition.size", "fs.s3a.multipart.size"}, Default: "8MB", Meaning: "length of an upload's parts, from 5MB"},
		{Name: uploads, Aliases: []string{"alluxio.underfs.s3.upload.threads.max", "fs.s3a.fast.upload.active.blocks"}, Default: "4", Meaning: "parts of one file that go up at once"},
		{Name: cleanAge, Aliases: []string{"alluxio.underfs.s3.intermediate.upload.clean.age"}, Default: "0", Meaning: "uploads below the mount that were begun longer ago and never completed are given up, also those of other programs; 0: never"},
	}, limit.Options("", connections, "alluxio.underfs.s3.threads.max", "fs.s3a.connection.maximum"), foreign())
}

// foreign are options that manifests for other programs often have.
func foreign() (all options.Table) {
	reasons := map[string]string{
		"fs.s3a.impl":                    "a class of Java",
		"fs.AbstractFileSystem.s3a.impl": "a class of Java",
		"fs.s3a.buffer.dir":              "parts wait in memory",
		"fs.s3a.fast.upload":             "always so",
		"fs.s3a.fast.upload.buffer":      "parts wait in memory",
		"fs.s3a.multipart.threshold":     "a file of one part is no upload of parts",
		"fs.s3a.multipart.purge":         "see " + cleanAge,
		"fs.s3a.multipart.purge.age":     "see " + cleanAge,
		"fs.s3a.threads.max":             "see " + uploads,
		"fs.s3a.attempts.maximum":        "retries are bounded by time",
		"fs.s3a.committer.name":          "files are published whole",
	}
	for _, name := range slices.Sorted(maps.Keys(reasons)) {
		all = append(all, options.Option{Name: name, Unused: true, Meaning: reasons[name]})
	}
	return all
}

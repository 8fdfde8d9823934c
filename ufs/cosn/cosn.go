// Package cosn is the under file system of a bucket of Tencent's COS: cosn://bucket-appid/prefix, or cos://. It speaks the
// part of S3's protocol that COS takes: the bucket is in the host's name, payloads are not signed, listings go by marker.
// What buckets have in common is in package object.
package cosn

import (
	"cmp"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"strings"

	"goosefs/ufs/link"
	"goosefs/ufs/object"
	"goosefs/ufs/object/keys"
	"goosefs/ufs/options"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/encrypt"
)

// longestHost is what COS takes of a host's name.
const longestHost = 60

// New mounts a prefix of a bucket by its URI. It does not connect.
func New(uri string, given map[string]string, log *slog.Logger) (*object.UFS, error) {
	opt, err := configure(uri, given, log)
	if err != nil {
		return nil, object.Refused(opt.URI, err)
	}
	return object.New(opt)
}

// configure reads the URI and the options of a mount.
func configure(uri string, given map[string]string, log *slog.Logger) (opt object.Options, err error) {
	opt = object.ProfileNamed("cos").Apply(object.Options{Lookup: minio.BucketLookupDNS, Logger: log})
	if opt.URI, opt.Bucket, opt.Prefix, err = object.ParseURI(uri); err != nil {
		return opt, err
	}
	v, _, err := Options().Read(given)
	if err != nil {
		return opt, err
	}
	if id := v[appid]; id != "" && !strings.HasSuffix(opt.Bucket, "-"+id) {
		opt.Bucket += "-" + id
	}
	opt.Region, opt.Storage = cmp.Or(v[region], "cos"), v[storageClass]
	switch opt.Endpoint = strings.Trim(v[suffix], "./"); {
	case opt.Endpoint == "" && v[region] == "":
		return opt, fmt.Errorf("no region: set %s, such as ap-guangzhou", region)
	case opt.Endpoint == "":
		opt.Endpoint = "cos." + v[region] + ".myqcloud.com"
	case strings.Contains(opt.Endpoint, "/"):
		return opt, fmt.Errorf("option %s: want what follows the bucket in the host's name, such as cos.ap-guangzhou.myqcloud.com", suffix)
	}
	if host, _, _ := strings.Cut(opt.Bucket+"."+opt.Endpoint, ":"); len(host) > longestHost && strings.HasSuffix(host, ".myqcloud.com") {
		return opt, fmt.Errorf("the host's name %s has more than %d letters, which COS does not take", host, longestHost)
	}
	secure, err := v.Bool(https, true)
	if err != nil {
		return opt, err
	}
	opt.Plain = !secure
	if opt.PartSize, err = v.Between(partSize, 8<<20, 1<<20, 1<<30); err != nil {
		return opt, err
	}
	parallel, err := v.Between(uploads, 0, 1, 64)
	if err != nil {
		return opt, err
	}
	opt.Parallel = int(parallel)
	if opt.CleanAge, err = v.Age(cleanAge, 0); err != nil {
		return opt, err
	}
	if err := opt.ReadAttributeOptions(v); err != nil {
		return opt, err
	}
	if opt.Limits, err = link.ReadLimits(v, connections); err != nil {
		return opt, err
	}
	switch strings.ToUpper(v[encryption]) {
	case "":
	case "SSE-COS", "AES256":
		opt.Encryption = encrypt.NewSSE()
	default:
		return opt, fmt.Errorf("option %s: only SSE-COS is supported", encryption)
	}
	opt.Credentials, err = credentialsOf(v, mayAskInstance(keys.CloudOf(os.DirFS("/sys")), opt.Endpoint), log)
	return opt, err
}

// The options that are read, by the first of their names.
const (
	secretID     = "fs.cosn.userinfo.secretId"
	secretKey    = "fs.cosn.userinfo.secretKey"
	sessionToken = "fs.cosn.userinfo.sessionToken"
	keyFile      = "goosefs.underfs.cosn.credentials.file"
	keyEndpoint  = "goosefs.underfs.cosn.credentials.endpoint"
	provider     = "fs.cosn.credentials.provider"
	region       = "fs.cosn.bucket.region"
	suffix       = "fs.cosn.bucket.endpoint_suffix"
	appid        = "fs.cosn.userinfo.appid"
	https        = "fs.cosn.useHttps"
	encryption   = "fs.cosn.server-side-encryption.algorithm"
	storageClass = "fs.cosn.storage.class"
	partSize     = "fs.cosn.upload.part.size"
	uploads      = "fs.cosn.upload_thread_pool"
	cleanAge     = "goosefs.underfs.cosn.intermediate.upload.clean.age"
	connections  = "fs.cosn.max.connection.num"
)

// Options are all the options of a COS mount, as the users of GooseFS, Hadoop and Fluid write them.
func Options() options.Table {
	return slices.Concat(options.Table{
		{Name: secretID, Aliases: []string{"fs.cos.accessKeyId"}, Secret: true, Default: "$COS_SECRET_ID", Meaning: "the SecretId of the API credentials"},
		{Name: secretKey, Aliases: []string{"fs.cos.accessKeySecret"}, Secret: true, Default: "$COS_SECRET_KEY", Meaning: "their SecretKey"},
		{Name: sessionToken, Aliases: []string{"fs.cosn.userinfo.token", "fs.cosn.session.token"}, Secret: true, Default: "$COS_SESSION_TOKEN", Meaning: "the session token of temporary credentials"},
		{Name: keyFile, Meaning: "file with the lines secretId=, secretKey= and sessionToken=, read again when it changes"},
		{Name: keyEndpoint, Meaning: "URL of a role, or of the list of roles, in a service like the metadata service of CVM"},
		{Name: provider, Accepts: keys.Accepts(provider, classes()), Meaning: "Hadoop's classes that say where the secret is looked for, in order. Anonymous: requests are not signed. An unknown class is refused"},
		{Name: region, Aliases: []string{"fs.cosn.userinfo.region"}, Meaning: "region of the bucket, such as ap-guangzhou"},
		{Name: suffix, Aliases: []string{"fs.cosn.userinfo.endpoint_suffix", "fs.cos.endpoint"}, Default: "cos.REGION.myqcloud.com", Meaning: "what follows the bucket in the host's name"},
		{Name: appid, Meaning: "appended to the bucket's name if that lacks it"},
		{Name: https, Default: "true", Meaning: "https"},
		{Name: encryption, Meaning: "SSE-COS for new files; without it the bucket decides"},
		{Name: storageClass, Meaning: "storage class of new files"},
		{Name: partSize, Default: "8MB", Meaning: "length of an upload's parts, from 1MB"},
		{Name: uploads, Meaning: "the most parts of one file that are uploaded in parallel; by default as many as the network carries"},
		{Name: cleanAge, Default: "0", Meaning: "abort incomplete uploads below the mount that are older than this, including those of other programs; 0: never"},
	}, link.LimitOptions("", connections), object.AttributeOptions(), foreign(), refused())
}

// refused are options about security that goosefs cannot follow.
func refused() options.Table {
	return options.Table{
		{Name: "fs.cosn.server-side-encryption.key", Aliases: []string{"fs.cosn.server-side-encryption.context"}, Refused: true,
			Meaning: "only SSE-COS can be asked for; for KMS, set the bucket's default encryption"},
		{Name: "fs.cosn.client-side-encryption.enabled", Refused: true, Harmless: []string{"false"}, Meaning: "goosefs does not encrypt or decrypt objects itself"},
		options.Rest("goosefs.underfs.cosn.", "fs.cosn.", "fs.cos.", "qcloud.object.storage."),
	}
}

// foreign are options that manifests for Hadoop often have.
func foreign() (all options.Table) {
	for _, o := range [][2]string{
		{"fs.cosn.impl", "a Java class"},
		{"fs.AbstractFileSystem.cosn.impl", "a Java class"},
		{"fs.cosn.tmp.dir", "parts wait in memory"},
		{"fs.cosn.upload.buffer", "parts wait in memory"},
		{"fs.cosn.upload.buffer.size", "parts wait in memory"},
		{"fs.cosn.flush.enabled", "files are published whole"},
		{"fs.cosn.traffic.limit", "it counts bits, for each request; see goosefs.underfs.bandwidth.max"},
		{"fs.cosn.maxRetries", "retries are bounded by time"},
		{"fs.cosn.retry.interval.seconds", "pauses grow, and follow what the store asks"},
		{"fs.cosn.read.ahead.block.size", "workers read ahead"},
		{"fs.cosn.read.ahead.queue.size", "workers read ahead"},
	} {
		all = append(all, options.Option{Name: o[0], Unused: true, Meaning: o[1]})
	}
	return all
}

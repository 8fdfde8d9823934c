// Package oss is the under file system of a bucket of Alibaba's OSS: oss://bucket/prefix. It speaks the part of S3's protocol that OSS takes:
// the bucket is in the host's name, and a write has no condition but x-oss-forbid-overwrite. What buckets have in common is in package object.
package oss

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"os"
	"slices"
	"strings"

	"goosefs/ufs/object"
	"goosefs/ufs/object/keys"
	"goosefs/ufs/options"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/minio/minio-go/v7/pkg/encrypt"
)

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
	opt = object.ProfileNamed("oss").Apply(object.Options{Lookup: minio.BucketLookupDNS, Dialect: dialect{}, Logger: log})
	if opt.URI, opt.Bucket, opt.Prefix, err = object.ParseURI(uri); err != nil {
		return opt, err
	}
	v, _, err := Options().Read(given)
	if err != nil {
		return opt, err
	}
	if err := where(&opt, v); err != nil {
		return opt, err
	}
	if err := transfers().Read(&opt, v); err != nil {
		return opt, err
	}
	switch strings.ToUpper(v.Or(encryption, "")) {
	case "":
	case "AES256":
		opt.Encryption = encrypt.NewSSE()
	default:
		return opt, fmt.Errorf("option %s: only AES256 is supported; for KMS or SM4, set the bucket's default encryption", encryption)
	}
	if opt.Credentials, err = credentialsOf(v, log); err == nil && opt.Credentials == nil {
		opt.NoKeys = remedy
	}
	return opt, err
}

// where reads the address of the store. Users of JindoFS write it behind the bucket in the URI.
func where(opt *object.Options, v options.Values) (err error) {
	bucket, inURI, _ := strings.Cut(opt.Bucket, ".")
	opt.Bucket, opt.Region = bucket, strings.TrimPrefix(v.Or(region, ""), "oss-")
	at := cmp.Or(inURI, v.Or(endpoint, ""))
	if at == "" && opt.Region == "" {
		at, opt.Region = os.Getenv("OSS_ENDPOINT"), strings.TrimPrefix(os.Getenv("OSS_REGION"), "oss-")
	}
	if at == "" && opt.Region == "" {
		return fmt.Errorf("no endpoint: set %s, such as oss-cn-hangzhou.aliyuncs.com", endpoint)
	}
	if opt.Endpoint, opt.Plain, err = keys.ProfileEndpoint(endpoint, cmp.Or(at, "oss-"+opt.Region+".aliyuncs.com")); err != nil {
		return err
	}
	tls, err := v.Bool(secure, !opt.Plain)
	if err != nil {
		return err
	}
	if tls && opt.Plain {
		return fmt.Errorf("option %s: it asks for https, but the endpoint is a URL of http", secure)
	}
	opt.Plain = opt.Plain || !tls && !strings.Contains(at, "://")
	name, _, _ := strings.Cut(strings.TrimPrefix(opt.Endpoint, "s3."), ".")
	if of, ok := strings.CutPrefix(name, "oss-"); ok && opt.Region == "" {
		opt.Region = strings.TrimSuffix(of, "-internal")
	}
	opt.Region = cmp.Or(opt.Region, "oss") // else the library would ask for it
	return nil
}

const remedy = "set " + keyID + " and " + keySecret + ", or " + keyFile

// credentialsOf finds the first source of keys that is set up; nil if there is none.
func credentialsOf(v options.Values, log *slog.Logger) (*credentials.Credentials, error) {
	known := map[string][]bool{"Aliyun": {true}, "Simple": {true}, "Temporary": {true}, "EnvironmentVariable": {false}} // true: the options
	order, err := keys.Classes(provider, v[provider], known)
	switch {
	case err != nil:
		return nil, err
	case (v[keyID] == "") != (v[keySecret] == "") || v[token] != "" && v[keyID] == "":
		return nil, errors.New("options " + keyID + " and " + keySecret + " go together: one is missing")
	case len(order) == 0:
		order = []bool{true, false}
	}
	for _, given := range order {
		switch {
		case given && v[keyID] != "":
			return credentials.NewStaticV4(v[keyID], v[keySecret], v[token]), nil
		case given && v[keyFile] != "":
			return object.FromFile(v[keyFile], "", object.Keys{ID: "accessKeyId", Secret: "accessKeySecret", Token: "securityToken"}, log)
		case given:
			continue
		}
		for _, prefix := range []string{"OSS_", "ALIBABA_CLOUD_"} {
			if id, secret := os.Getenv(prefix+"ACCESS_KEY_ID"), os.Getenv(prefix+"ACCESS_KEY_SECRET"); id != "" && secret != "" {
				return credentials.NewStaticV4(id, secret, cmp.Or(os.Getenv(prefix+"SESSION_TOKEN"), os.Getenv(prefix+"SECURITY_TOKEN"))), nil
			}
		}
	}
	if v[provider] != "" {
		return nil, errors.New("no keys where " + provider + " says: " + remedy)
	}
	return nil, nil
}

// dialect implements [object.Dialect].
type dialect struct{}

// Request implements [object.Dialect].
func (dialect) Request(r *http.Request) error {
	if r.Header.Get(object.Forbid) != "" {
		r.Header.Del(object.Forbid)
		r.Header.Set("X-Oss-Forbid-Overwrite", "true")
	}
	return nil
}

// Answer implements [object.Dialect]. Requests without a signature are answered with OSS's own headers.
func (dialect) Answer(answer *http.Response) {
	keys.RenameOptions(answer.Header, "X-Oss-Request-Id", "X-Amz-Request-Id")
	keys.RenameOptions(answer.Header, "X-Oss-Meta-", "X-Amz-Meta-")
}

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

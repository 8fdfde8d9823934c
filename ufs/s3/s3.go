// Package s3 is the under file system of a bucket of Amazon S3, or of a store that speaks its protocol: s3://bucket/prefix,
// or s3a://, as Hadoop calls it. hf://buckets/ is one of the Hugging Face hub. What buckets have in common is in package object.
package s3

import (
	"cmp"
	"context"
	"encoding/base64"
	"errors"
	"log/slog"
	"net/http"
	"net/url"
	"os"
	"path"
	"regexp"
	"strings"

	"goosefs/ufs"
	"goosefs/ufs/link"
	"goosefs/ufs/object"
	"goosefs/ufs/object/keys"
	"goosefs/ufs/options"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/encrypt"
	"github.com/minio/minio-go/v7/pkg/s3utils"
)

// amazon is the endpoint where none is named.
const amazon = "s3.amazonaws.com"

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
	opt = object.Options{URI: uri, Logger: log}
	if opt.URI, opt.Bucket, opt.Prefix, err = object.ParseURI(uri); err != nil {
		return opt, err
	}
	v, _, err := Options().Read(ofBucket(given, opt.Bucket))
	if err != nil {
		return opt, err
	}
	inHub := ufs.IsHubBucket(uri)
	if inHub {
		if err := locateInHub(&opt, v); err != nil {
			return opt, err
		}
	}
	flags := map[string]*bool{requesterPays: &opt.RequesterPays, versioned: &opt.Versioned, listV1: &opt.ListV1}
	for name, flag := range flags {
		if *flag, err = v.Bool(name, false); err != nil {
			return opt, err
		}
	}
	if opt.PartSize, err = v.Between(partSize, 8<<20, 5<<20, 1<<30); err != nil {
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
	if v[QueueOption] != "" {
		if _, err := parseQueue(v[QueueOption]); err != nil {
			return opt, err
		}
	}
	opt.Region, opt.Storage = v[region], v[storageClass]
	if err := protection(&opt, v); err != nil {
		return opt, err
	}
	if err = access(&opt, v, keys.CloudOf(os.DirFS("/sys")), log); inHub {
		return object.ProfileNamed("hub").Apply(opt), err
	}
	return withProfile(opt), cmp.Or(err, checkBase(opt))
}

// checkBase refuses the path of an endpoint where that is a mistake: consoles show URLs that end in the bucket.
func checkBase(opt object.Options) error {
	_, base, _ := strings.Cut(opt.Endpoint, "/")
	if store := object.ProfileAt(opt.Endpoint); base != "" && !store.Hub && (len(store.Domains) > 0 || path.Base(base) == opt.Bucket) {
		return errorf(endpoint, "leave out the bucket and its folders, which belong in the source's URI")
	}
	return nil
}

// withProfile adds what the store at the mount's endpoint can do.
func withProfile(opt object.Options) object.Options {
	store := object.ProfileAt(opt.Endpoint)
	store.Forbids = store.Forbids && store.Name == "cos" // other stores need the dialect of their own kind for it
	return store.Apply(opt)
}

// ofBucket has what Hadoop's users set for one bucket, fs.s3a.bucket.NAME.access.key, win over what they set for all.
func ofBucket(options map[string]string, bucket string) map[string]string {
	all := map[string]string{}
	for name, value := range options {
		if !strings.HasPrefix(name, "fs.s3a.bucket.") {
			all[name] = value
		}
	}
	for name, value := range options {
		if rest, own := strings.CutPrefix(name, "fs.s3a.bucket."+bucket+"."); own && !ofLongerName(rest) {
			all["fs.s3a."+rest] = value
		}
	}
	return all
}

// ofLongerName says whether what follows a bucket's name in an option's goes on with the name of another bucket, as "a.b" does with "a".
func ofLongerName(rest string) bool {
	for longer := false; rest != ""; longer = true {
		if _, known := Options().Find("fs.s3a." + rest); known {
			return longer
		}
		if _, rest, _ = strings.Cut(rest, "."); !strings.Contains(rest, ".") { // one word may end any name
			break
		}
	}
	return false
}

// where reads the address of the store.
func where(opt *object.Options, v map[string]string) error {
	opt.Endpoint = v[endpoint]
	if opt.Endpoint == "" {
		opt.Endpoint = amazon
	}
	opt.Plain = strings.EqualFold(strings.TrimSpace(v[secure]), "false")
	address, scheme := opt.Endpoint, "https"
	if opt.Plain {
		scheme = "http"
	}
	if !strings.Contains(address, "://") {
		address = scheme + "://" + address
	}
	u, err := url.Parse(strings.TrimRight(address, "/"))
	if err != nil || u.Host == "" || u.RawQuery+u.Fragment != "" || u.User != nil || u.Scheme != "http" && u.Scheme != "https" || u.Path != "" && path.Clean(u.Path) != u.Path {
		return errorf(endpoint, "want host[:port][/path], or such a URL of http or https")
	}
	opt.Endpoint, opt.Plain = u.Host+u.Path, u.Scheme == "http"
	aws := s3utils.IsAmazonEndpoint(url.URL{Host: u.Host})
	if opt.Region == "" && !aws {
		opt.Region = defaultRegion
	}
	switch strings.ToLower(v[pathStyle]) {
	case "":
		opt.Lookup = minio.BucketLookupAuto
	case "true":
		opt.Lookup = minio.BucketLookupPath
	case "false":
		opt.Lookup = minio.BucketLookupDNS
	default:
		return errorf(pathStyle, "neither true nor false")
	}
	return nil
}

// hubGateway serves the buckets of the Hugging Face hub. Their owner is the path of the endpoint.
const hubGateway = "https://s3.hf.co"

var hubOwner = regexp.MustCompile(`^\w[\w.-]*$`)

// locateInHub turns what was read of hf://buckets/OWNER/NAME/PREFIX as a URI of S3 into the bucket NAME at the owner's endpoint. The
// process's own endpoint and region are for other stores.
func locateInHub(opt *object.Options, v options.Values) error {
	owner, rest, _ := strings.Cut(opt.Prefix, "/")
	if opt.Bucket, opt.Prefix, _ = strings.Cut(rest, "/"); !hubOwner.MatchString(owner) || opt.Bucket == "" {
		return errors.New("write hf://buckets/OWNER/NAME, and after it /FOLDER if needed")
	}
	if v[endpoint] = strings.TrimRight(v.Or(endpoint, hubGateway), "/"); path.Base(v[endpoint]) != owner {
		v[endpoint] += "/" + owner
	}
	v[region] = cmp.Or(v[region], defaultRegion)
	return nil
}

// access reads where the store is, and how the mount proves who it is. What the options leave open, the process's settings say. cloud is the host's.
func access(opt *object.Options, v options.Values, cloud keys.Cloud, log *slog.Logger) (err error) {
	in, _ := load(context.Background(), v, false) // a mount that needs the files gets the error with its keys
	tls, err := v.Bool(secure, true)
	if err != nil {
		return err
	}
	named := v[endpoint] != ""
	if !named {
		v[endpoint] = cmp.Or(in.endpoint(), partition(cmp.Or(v[region], in.aws.Region)))
		opt.DualStack = in.endpoint() == "" && in.dualStack()
	}
	if err := where(opt, v); err != nil {
		return err
	}
	if opt.Plain && tls && v.Or(secure, "") != "" {
		return errorf(secure, "it asks for https, but the endpoint is a URL of http")
	}
	ofAmazon := s3utils.IsAmazonEndpoint(url.URL{Host: opt.Endpoint})
	// Amazon tells the region of a bucket, which may not be the process's. A mount with its own store and keys has nothing to do with the process's region.
	if v[region] == "" && !ofAmazon && !(named && (v[accessKey] != "" || v[keyFile] != "")) {
		opt.Region = cmp.Or(in.aws.Region, opt.Region)
	}
	if opt.Region == "" && in.aws.Region != "" {
		opt.Dialect = likelyRegion(in.aws.Region)
	}
	if !opt.Plain {
		if opt.Authorities, err = in.authorities(); err != nil {
			return err
		}
	}
	if opt.Credentials, err = credentialsOf(v, mayAskInstance(cloud, opt.Endpoint), log); opt.Credentials != nil {
		opt.NoKeys = remedy
	}
	return err
}

// likelyRegion is the region of a bucket whose store refuses to tell it, as Amazon does without the right s3:GetBucketLocation.
type likelyRegion string

// Request implements [object.Dialect].
func (likelyRegion) Request(*http.Request) error { return nil }

// Answer implements [object.Dialect].
func (l likelyRegion) Answer(answer *http.Response) {
	const header = "X-Amz-Bucket-Region"
	if answer.StatusCode == http.StatusForbidden && answer.Header.Get(header) == "" && answer.Request.URL.Query().Has("location") {
		answer.Header.Set(header, string(l))
	}
}

// mayAskInstance says whether a mount gets the instance's role unasked: only on Amazon's machines, and only for Amazon's endpoints.
func mayAskInstance(cloud keys.Cloud, endpoint string) bool {
	return cloud == keys.Amazon && s3utils.IsAmazonEndpoint(url.URL{Host: endpoint})
}

// partition is the endpoint for a region that s3.amazonaws.com does not know; "" for the others.
func partition(region string) string {
	switch {
	case strings.HasPrefix(region, "cn-"):
		return "s3." + region + ".amazonaws.com.cn"
	case strings.HasPrefix(region, "us-gov-"):
		return "s3." + region + ".amazonaws.com"
	}
	return ""
}

// protection reads how the store protects new objects.
func protection(opt *object.Options, v options.Values) (err error) {
	if opt.ACL, err = cannedACL(v.Or(acl, "")); err != nil {
		return err
	}
	always, err := v.Bool(encrypts, false)
	if err != nil {
		return err
	}
	how, key := strings.ToUpper(v.Or(encryption, "")), v.Or(encryptionKey, "")
	if how == "" && always {
		how = "SSE-S3"
	}
	kms := how == "SSE-KMS" || how == "AWS:KMS"
	switch {
	case v[kmsContext] != "" && !kms:
		return errorf(kmsContext, "set %s=SSE-KMS, too", encryption)
	case kms:
		opt.Encryption, err = kmsOf(key, v[kmsContext])
	case how == "SSE-C":
		raw, bad := base64.StdEncoding.DecodeString(key)
		if bad != nil || len(raw) != 32 {
			return errorf(encryptionKey, "with SSE-C, want 32 bytes in base64")
		}
		opt.Encryption, err = encrypt.NewSSEC(raw)
	case how != "" && how != "SSE-S3" && how != "AES256":
		return errorf(encryption, "none of SSE-S3, SSE-KMS, SSE-C")
	case key != "":
		return errorf(encryptionKey, "set %s to SSE-KMS or SSE-C, too", encryption)
	case how != "":
		opt.Encryption = encrypt.NewSSE()
	}
	return err
}

// kmsOf is encryption by a key of KMS, in a context such as "a=b,c=d".
func kmsOf(key, context string) (encrypt.ServerSide, error) {
	if context == "" {
		return encrypt.NewSSEKMS(key, nil)
	}
	pairs := map[string]string{}
	for pair := range strings.SplitSeq(context, ",") {
		name, value, _ := strings.Cut(pair, "=")
		if name, value = strings.TrimSpace(name), strings.TrimSpace(value); name == "" || value == "" {
			return nil, errorf(kmsContext, "want pairs such as project=a,team=b")
		}
		pairs[name] = value
	}
	return encrypt.NewSSEKMS(key, pairs)
}

// cannedACL is S3's name of an ACL that is written in S3's way or in Hadoop's.
func cannedACL(given string) (string, error) {
	if given == "" {
		return "", nil
	}
	all := []string{"private", "public-read", "public-read-write", "authenticated-read", "aws-exec-read", "log-delivery-write", "bucket-owner-read", "bucket-owner-full-control"}
	bare := strings.NewReplacer("-", "", "_", "").Replace
	for _, name := range all {
		if strings.EqualFold(bare(name), bare(given)) {
			return name, nil
		}
	}
	return "", errorf(acl, "none of %s", strings.Join(all, ", "))
}

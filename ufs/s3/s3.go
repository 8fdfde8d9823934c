// Package s3 is the under file system of a bucket of Amazon S3, or of a store that speaks its protocol: s3://bucket/prefix,
// or s3a://, as Hadoop calls it. hf://buckets/ is one of the Hugging Face hub. What buckets have in common is in package object.
package s3

import (
	"cmp"
	"log/slog"
	"net/url"
	"os"
	"path"
	"strings"

	"goosefs/ufs"
	"goosefs/ufs/link"
	"goosefs/ufs/object"
	"goosefs/ufs/object/keys"

	"github.com/minio/minio-go/v7"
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

// Package cosn is the under file system of a bucket of Tencent's COS: cosn://bucket-appid/prefix, or cos://. It speaks the
// part of S3's protocol that COS takes: the bucket is in the host's name, payloads are not signed, listings go by marker.
// What buckets have in common is in package object.
package cosn

import (
	"cmp"
	"fmt"
	"log/slog"
	"os"
	"strings"

	"goosefs/ufs/link"
	"goosefs/ufs/object"
	"goosefs/ufs/object/keys"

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

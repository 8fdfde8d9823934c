package s3

import (
	"cmp"
	"errors"
	"path"
	"regexp"
	"strings"

	"goosefs/ufs/object"
	"goosefs/ufs/options"
)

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

package proxy

import (
	"strings"
	"unicode/utf8"

	"goosefs/roles/proxy/s3api"
)

const (
	apiPrefix = "/api/v1/s3" // where Alluxio and GooseFS serve S3
	maxKey    = 1024         // bytes of a new key
	maxName   = 255          // bytes between two slashes
)

// object is what a request is about: the service, a bucket, or a key in it. A key that ends with a slash is a directory.
type object struct{ bucket, key string }

func withoutPrefix(path string) string {
	if rest, has := strings.CutPrefix(path, apiPrefix); has && (rest == "" || rest[0] == '/') {
		return rest
	}
	return path
}

// parseObject reads /BUCKET/KEY. Its [object.path] is then clean, and within the bucket.
func parseObject(path string) (object, error) {
	bucket, key, _ := strings.Cut(strings.TrimPrefix(path, "/"), "/")
	o := object{bucket, key}
	if why := checkName(bucket); why != "" && o != (object{}) {
		return object{}, s3api.InvalidBucketName.Errorf("%.64q cannot be a bucket: %s.", bucket, why)
	}
	if key == "" {
		return o, nil
	}
	return o, checkKey(key)
}

// checkKey refuses a key that cannot be a path.
func checkKey(key string) error {
	for name := range strings.SplitSeq(strings.TrimSuffix(key, "/"), "/") {
		if why := checkName(name); why != "" {
			code := s3api.InvalidArgument
			if len(name) > maxName {
				code = s3api.KeyTooLong
			}
			return code.Errorf("The key %.200q cannot be a path: %s.", key, why)
		}
	}
	return nil
}

// checkName says why a text cannot be the name of a file; "" if it can.
func checkName(name string) string {
	switch {
	case name == "":
		return "a name between slashes is empty"
	case name == "." || name == "..":
		return "it has . or .. as a name"
	case len(name) > maxName:
		return "a name between slashes has more than 255 bytes"
	case !utf8.ValidString(name) || strings.ContainsFunc(name, func(r rune) bool { return r < ' ' || r == 0x7f }):
		return "it has control characters, or is not UTF-8"
	}
	return ""
}

// checkNew refuses a key that is too long for S3. Files with such paths can be read and removed.
func (o object) checkNew() error {
	if len(o.key) > maxKey {
		return s3api.KeyTooLong.Errorf("The key has %d bytes, at most %d are allowed.", len(o.key), maxKey)
	}
	return nil
}

func (o object) directory() bool { return strings.HasSuffix(o.key, "/") }

func (o object) path() string { return strings.TrimSuffix("/"+o.bucket+"/"+o.key, "/") }

package ufs

import (
	"errors"
	"fmt"
	"strings"
)

// FORMERLY Package shorthand translates short options, such as endpoint and region, to those of each kind of source.

// ExpandShortOptions translates a short option, such as endpoint, to the options of a source. ok is false if name is no short option.
func ExpandShortOptions(source, name, value string) (options map[string]string, ok bool, err error) {
	scheme := SchemeOf(source)
	names, ok := ShortOptions()[name]
	if !ok {
		return nil, false, nil
	}
	full := names[scheme]
	switch {
	case full == "":
		return nil, true, errors.New("this kind of source has no such setting; goosefs fs mount --help lists its options")
	case name == "no_sign_request" || name == "force_path_style":
		if value != "" {
			return nil, true, errors.New("takes no value")
		}
		value = map[string]string{"no_sign_request": "AnonymousCredentialsProvider", "force_path_style": "true"}[name]
		if scheme == "az" {
			value = "Anonymous"
		}
	case value == "":
		return nil, true, errors.New("needs a value")
	case name == "endpoint" && scheme == "cosn": // COS takes the host, and the protocol apart
		if protocol, host, isURL := strings.Cut(value, "://"); isURL {
			return map[string]string{full: host, "fs.cosn.useHttps": fmt.Sprint(protocol != "http")}, true, nil
		}
	}
	return map[string]string{full: value}, true, nil
}

// ShortOptions has the full name of each short option, by scheme.
func ShortOptions() map[string]map[string]string {
	return map[string]map[string]string{
		"endpoint": {
			"s3": "goosefs.underfs.s3.endpoint", "cosn": "fs.cosn.bucket.endpoint_suffix", "oss": "fs.oss.endpoint",
			"gs": "fs.gs.storage.root.url", "az": "goosefs.underfs.azure.endpoint", "hf": "goosefs.underfs.hf.endpoint",
		},
		"region":           {"s3": "goosefs.underfs.s3.region", "cosn": "fs.cosn.bucket.region", "oss": "fs.oss.region"},
		"profile":          {"s3": "goosefs.underfs.s3.credentials.profile"},
		"no_sign_request":  {"s3": "fs.s3a.aws.credentials.provider", "cosn": "fs.cosn.credentials.provider", "az": "fs.azure.account.auth.type"},
		"force_path_style": {"s3": "goosefs.underfs.s3.disable.dns.buckets"},
	}
}

// IsHubBucket reports whether a source is a bucket of the Hugging Face hub, which speaks S3, and no repository.
func IsHubBucket(source string) bool {
	scheme, rest, _ := strings.Cut(source, "://")
	return strings.EqualFold(scheme, "hf") && strings.HasPrefix(rest+"/", "buckets/")
}

// SchemeOf returns the scheme whose options a source takes, in its usual spelling.
func SchemeOf(source string) string {
	if IsHubBucket(source) {
		return "s3"
	}
	scheme, _, _ := strings.Cut(strings.ToLower(source), "://")
	switch scheme {
	case "s3a":
		return "s3"
	case "cos":
		return "cosn"
	case "gcs":
		return "gs"
	case "abfs", "abfss", "wasb", "wasbs":
		return "az"
	}
	return scheme
}

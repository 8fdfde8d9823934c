package manifest

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"goosefs/ufs"
)

// Credentials translates the entries of a volume's Secret to options of its source. A key with a dot is the name of an option. unused are
// the keys that mean nothing here.
func (v *BucketVolume) Credentials(secret map[string][]byte) (options map[string][]byte, unused []string, err error) {
	options = map[string][]byte{}
	for _, key := range slices.Sorted(maps.Keys(secret)) {
		switch name := v.optionOf(key, secret["key_id"] != nil); {
		case name == "":
			unused = append(unused, key)
		case v.Options[name] == "": // a mount option wins
			options[name] = secret[key]
		}
	}
	if len(unused) == len(secret) {
		return nil, nil, fmt.Errorf("it has no known key: write key_id and access_key, or the names of the source's options")
	}
	return options, unused, nil
}

// optionOf returns the option for a key of a Secret, or "". Case, dashes and underscores make no difference.
func (v *BucketVolume) optionOf(key string, ofMountpoint bool) string {
	if strings.Contains(key, ".") {
		return key
	}
	names := map[string][3]string{ // of the key's id, its secret and its token
		"s3":   {"aws.accessKeyId", "aws.secretKey", "aws.sessionToken"},
		"cosn": {"fs.cosn.userinfo.secretId", "fs.cosn.userinfo.secretKey", "fs.cosn.userinfo.sessionToken"},
		"oss":  {"fs.oss.accessKeyId", "fs.oss.accessKeySecret", "fs.oss.securityToken"},
		"gs":   {"fs.gcs.accessKeyId", "fs.gcs.secretAccessKey"},
	}[v.scheme()]
	if key == "access_key" && ofMountpoint { // its name for the secret is that of other programs for the id
		return names[1]
	}
	switch strings.TrimPrefix(strings.NewReplacer("_", "", "-", "").Replace(strings.ToLower(key)), "aws") {
	case "keyid", "accesskeyid", "accesskey", "secretid":
		return names[0]
	case "secretaccesskey", "secretkey", "accesskeysecret":
		return names[1]
	case "sessiontoken":
		return names[2]
	case "endpoint", "endpointurl", "endpointurls3":
		return ufs.ShortOptions()["endpoint"][v.scheme()]
	case "region", "defaultregion":
		return ufs.ShortOptions()["region"][v.scheme()]
	}
	return ""
}

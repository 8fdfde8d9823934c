package cosn

import (
	"strings"
	"syscall"
	"testing"

	"goosefs/ufs"
)

func TestConfigure(t *testing.T) {
	alone(t)
	opt, err := configure("cosn://data/a", map[string]string{ // as Fluid and Hadoop write them
		"fs.cosn.userinfo.appid": "1250000000", "fs.cosn.userinfo.region": "ap-guangzhou", "fs.cos.accessKeyId": "id", "fs.cosn.userinfo.secretKey": "s",
		"fs.cosn.impl": "org.apache.hadoop.fs.CosFileSystem", "fs.cosn.upload.part.size": "16MB",
	}, nil)
	if err != nil {
		t.Fatal(err)
	}
	if opt.Bucket != "data-1250000000" || opt.Endpoint != "cos.ap-guangzhou.myqcloud.com" || opt.Plain || opt.PartSize != 16<<20 || !opt.ListV1 || opt.Conditional {
		t.Errorf("%+v", opt)
	}
	if v, err := opt.Credentials.GetWithContext(nil); err != nil || v.AccessKeyID != "id" {
		t.Errorf("%+v, %v", v, err)
	}
	for _, test := range []struct {
		uri, says string
		options   map[string]string
	}{
		{"cosn://", "names no bucket", nil},
		{"cosn://id:CANARY@b-1/", "give them as options", nil},
		{"cosn://b-1/", "no region: set fs.cosn.bucket.region", nil},
		{"cosn://b-1/", "no secret: set fs.cosn.userinfo.secretId", map[string]string{suffix: "cos.localhost"}},
		{"cosn://b-1/", "one is missing", map[string]string{region: "ap-x", secretID: "CANARY"}},
		{"cosn://b-1/", "did you mean fs.cosn.userinfo.secretKey?", map[string]string{"fs.cosn.userinfo.secretkey": "CANARY"}},
		{"cosn://b-1/", https, map[string]string{region: "ap-x", https: "maybe"}},
		{"cosn://b-1/", partSize, map[string]string{region: "ap-x", partSize: "1KB"}},
		{"cosn://b-1/", cleanAge, map[string]string{region: "ap-x", cleanAge: "soon"}},
		{"cosn://b-1/", suffix, map[string]string{suffix: "https://cos.ap-x.myqcloud.com"}},
		{"cosn://" + strings.Repeat("b", 40) + "-1/", "letters", map[string]string{region: "ap-guangzhou"}},
		{"cosn://b-1/", "only SSE-COS", map[string]string{"fs.cosn.server-side-encryption.key": "CANARY"}},
		{"cosn://b-1/", "does not encrypt", map[string]string{"fs.cosn.client-side-encryption.enabled": "true"}},
		{"cosn://b-1/", "about security", map[string]string{"fs.cosn.client-side-encryption.private.key.path": "CANARY"}},
		{"cosn://b-1/", "about security", map[string]string{"qcloud.object.storage.ranger.service.address": "h:1"}},
		{"cosn://b-1/", "is not supported", map[string]string{region: "ap-x", provider: "org.apache.hadoop.fs.auth.RangerCredentialsProvider"}},
		{"cosn://b-1/", sessionToken, map[string]string{region: "ap-x", sessionToken: "CANARY"}},
		{"cosn://b-1/", keyEndpoint, map[string]string{region: "ap-x", keyEndpoint: "nowhere"}},
		{"cosn://b-1/", encryption, map[string]string{region: "ap-x", encryption: "SSE-KMS"}},
	} {
		_, err := New(test.uri, test.options, nil)
		if ufs.Errno(err) != syscall.EINVAL || !strings.Contains(err.Error(), test.says) || strings.Contains(err.Error(), "CANARY") {
			t.Errorf("%s %v: %v", test.uri, test.options, err)
		}
	}
}

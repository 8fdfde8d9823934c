package manifest

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"goosefs/internal/conf"
	"goosefs/ufs/scheme"
)

func parseVolumeAttributes(t *testing.T, bucket string, options ...string) BucketVolume {
	t.Helper()
	v, err := ParseBucketVolume("handle", map[string]string{"bucketName": bucket, "csi.storage.k8s.io/pod.name": "p"}, options)
	if err != nil {
		t.Fatal(err)
	}
	return v
}

func TestSpellingsAgree(t *testing.T) {
	want := parseVolumeAttributes(t, "s3://lake/a%20b", "endpoint=http://store:9000", "region=north", "uid=7", "gid=8", "umask=007", "size=500MB", "refresh=1m", "ro")
	if want.Source != "s3://lake/a%20b/" || fmt.Sprint(want.Fuse) != "[uid=7 gid=8 umask=007]" || want.CacheSize != 500<<20 || !want.ReadOnly {
		t.Fatalf("%+v", want)
	}
	for name, got := range map[string]BucketVolume{
		"Mountpoint": parseVolumeAttributes(t, "lake", "endpoint-url http://store:9000", "--region=north", "prefix a b/", "uid=7", "gid 8", "file-mode=0660", "dir-mode=0770",
			"allow-other", "allow-delete", "max-cache-size 500", "metadata-ttl 60", "read-only"),
		"gcsfuse": parseVolumeAttributes(t, "S3://lake/\n", "custom-endpoint=http://store:9000,region=north", "implicit-dirs", "only-dir=a b", "uid=7,gid=8, file-mode=660",
			"file-cache:max-size-mb:500", "metadata-cache:ttl-secs:60", "o=ro", ""),
	} {
		if got.prefix, got.modes = "", 0; fmt.Sprint(got) != fmt.Sprint(want) {
			t.Errorf("%s:\n got %+v\nwant %+v", name, got, want)
		}
	}
}

func TestOptionsAreKnownToSourceAndProcesses(t *testing.T) {
	v := parseVolumeAttributes(t, "lake", "requester-pays", "storage-class STANDARD_IA", "sse aws:kms", "sse-kms-key-id arn:aws:kms:north:1:key/2", "force-path-style",
		"no-sign-request", "write_through", "metadata-ttl minimal", "goosefs.underfs.s3.encryption.context=a=1,b=2", "goosefs.logs.level=DEBUG", "debug")
	if unused, err := scheme.Check(v.Source, v.Options); len(v.Options) != 7 || len(unused) > 0 || err != nil {
		t.Errorf("%v; unused: %v, %v", v.Options, unused, err)
	}
	for name, value := range v.Properties {
		if hint, err := conf.Check(name, value); hint != "" || err != nil {
			t.Errorf("%s=%s: %s %v", name, value, hint, err)
		}
	}
	if v.Options["goosefs.underfs.s3.encryption.context"] != "a=1,b=2" || len(v.Properties) != 5 || fmt.Sprint(v.Ignored) != "[debug]" {
		t.Errorf("%+v", v)
	}
}

func TestRefusals(t *testing.T) {
	for _, c := range [][3]string{
		{"lake", "regoin north", "regoin: there is no such option"},
		{"lake", "region", "needs a value"},
		{"lake", "uid=me", "write a number"},
		{"lake", "file-mode=888", "octal"},
		{"lake", "size=500", "too small"},
		{"lake", "masters=2", "odd"},
		{"lake", "workers=0", "from 1"},
		{"lake", "cache=disk", "folder of the nodes"},
		{"lake", "refresh=soon", "write a time"},
		{"lake", "ro=false", "takes no value"},
		{"lake", "aws.secretKey=hidden", "put it into the Secret"},
		{"gs://lake", "sse aws:kms", "no such option"},
		{"s3://", "", "not the name or the URI"},
		{"local://host/etc", "", "no bucket"},
	} {
		_, err := ParseBucketVolume("handle", map[string]string{"bucket": c[0]}, []string{c[1]})
		if err == nil || !strings.Contains(err.Error(), c[2]) || strings.Contains(err.Error(), "hidden") {
			t.Errorf("%s with %s: %v", c[0], c[1], err)
		}
	}
	if _, err := ParseBucketVolume("handle", map[string]string{"bucket": "lake", "dataset": "d"}, nil); err == nil {
		t.Error("a volume has both a bucket and a dataset")
	}
}

func TestDatasetFollowsTheData(t *testing.T) {
	names := map[string]bool{}
	for _, v := range []BucketVolume{
		parseVolumeAttributes(t, "lake"), parseVolumeAttributes(t, "lake", "uid=1", "region=north"), parseVolumeAttributes(t, "s3://lake/"), // the same data
		parseVolumeAttributes(t, "pond"), parseVolumeAttributes(t, "lake", "prefix=a"), parseVolumeAttributes(t, "lake", "endpoint=http://other"), parseVolumeAttributes(t, "gs://lake"),
	} {
		names[v.Dataset] = true
	}
	for _, handle := range []string{"9", "Ü", "S3_CSI.volume", strings.Repeat("long-", 40)} {
		v, _ := ParseBucketVolume(handle, map[string]string{"bucket": "lake"}, nil)
		if names[v.Dataset] = true; !regexp.MustCompile(`^[a-z][-a-z0-9]{0,43}[a-z0-9]$`).MatchString(v.Dataset) {
			t.Errorf("%q gets the name %s", handle, v.Dataset)
		}
	}
	if len(names) != 9 {
		t.Errorf("got %v", names)
	}
}

func TestCredentials(t *testing.T) {
	for _, bucket := range []string{"lake", "cos://lake-125", "oss://lake", "gs://lake"} {
		v := parseVolumeAttributes(t, bucket, "endpoint=https://store.example")
		for _, keys := range [][2]string{{"key_id", "access_key"}, {"AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"}, {"access_key", "secret_key"}} {
			options, unused, err := v.Credentials(map[string][]byte{keys[0]: []byte("Id"), keys[1]: []byte("secret"), "endpoint": []byte("other"), "note": nil})
			if len(options) != 2 || fmt.Sprint(unused) != "[note]" || err != nil {
				t.Fatalf("%s with %v: %s, %v, %v", bucket, keys, options, unused, err)
			}
			for name, value := range options {
				if !conf.IsSecret(name) || strings.HasSuffix(name, "Id") != (string(value) == "Id") {
					t.Errorf("%s with %v: %s is %s", bucket, keys, name, value)
				}
				if unknown, _ := scheme.Check(v.Source, map[string]string{name: "x"}); len(unknown) > 0 {
					t.Errorf("%s does not know %s", bucket, name)
				}
			}
		}
		if _, _, err := v.Credentials(map[string][]byte{"password": nil}); err == nil {
			t.Errorf("%s takes a Secret without keys", bucket)
		}
	}
}

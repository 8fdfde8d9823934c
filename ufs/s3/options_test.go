package s3

import (
	"bytes"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"goosefs/ufs"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
)

// alone keeps the keys, the settings and the machine of whoever runs the tests out of them. It returns a folder for the test's own ~/.aws.
func alone(t *testing.T) string {
	for _, pair := range os.Environ() {
		if name, _, _ := strings.Cut(pair, "="); strings.HasPrefix(name, "AWS_") {
			t.Setenv(name, "")
			os.Unsetenv(name)
		}
	}
	dir := t.TempDir()
	t.Setenv("HOME", dir)
	t.Setenv("AWS_SHARED_CREDENTIALS_FILE", filepath.Join(dir, "credentials"))
	t.Setenv("AWS_CONFIG_FILE", filepath.Join(dir, "config"))
	t.Setenv("AWS_EC2_METADATA_DISABLED", "true")
	return dir
}

func TestOptions(t *testing.T) {
	alone(t)
	opt, err := configure("s3a://data/a%20b/c/", map[string]string{
		"fs.s3a.endpoint": "http://127.0.0.1:9000", "fs.s3a.access.key": "for-all", "fs.s3a.secret.key": "s", "fs.s3a.bucket.data.access.key": "for-data",
		"fs.s3a.bucket.other.access.key": "x", "fs.s3a.path.style.access": "true", "fs.s3a.multipart.size": "64M", "fs.s3a.impl": "org.Any",
		"fs.s3a.requester.pays.enabled": "true", "fs.s3a.encryption.algorithm": "SSE-KMS", "fs.s3a.encryption.key": "id", "goosefs.underfs.web.timeout": "1s",
	}, nil)
	if err != nil {
		t.Fatal(err)
	}
	if opt.Bucket != "data" || opt.Prefix != "a b/c" || opt.Endpoint != "127.0.0.1:9000" || !opt.Plain || opt.Region != "us-east-1" ||
		opt.Lookup != minio.BucketLookupPath || opt.PartSize != 64<<20 || !opt.RequesterPays || opt.Encryption == nil || opt.Versioned {
		t.Errorf("%+v", opt)
	}
	if v, err := opt.Credentials.GetWithContext(nil); err != nil || v.AccessKeyID != "for-data" {
		t.Errorf("%+v, %v", v, err)
	}
	opt, err = configure("s3://data", map[string]string{"aws.accessKeyId": "a", "aws.secretKey": "b"}, nil)
	if err != nil || opt.Endpoint != amazon || opt.Plain || opt.Region != "" {
		t.Errorf("%+v, %v", opt, err)
	}
}

func TestOptionsRefused(t *testing.T) {
	alone(t)
	for _, test := range []struct {
		uri     string
		options map[string]string
		says    string
	}{
		{"s3://", nil, "names no bucket"},
		{"s3://id:CANARY@bucket/", nil, "give them as options"},
		{"s3://b/x", map[string]string{accessKey: "a"}, "one is missing"},
		{"s3://b/x", map[string]string{"fs.s3a.acess.key": "CANARY"}, "did you mean fs.s3a.access.key?"},
		{"s3://b/x", map[string]string{"aws.secretkey": "CANARY"}, "did you mean aws.secretKey?"},
		{"s3://b/x", map[string]string{endpoint: "ftp://h"}, endpoint},
		{"s3://b/x", map[string]string{pathStyle: "maybe"}, pathStyle},
		{"s3://b/x", map[string]string{partSize: "1MB"}, partSize},
		{"s3://b/x", map[string]string{encryption: "ROT13"}, encryption},
		{"s3://b/x", map[string]string{encryption: "SSE-C", encryptionKey: "CANARY"}, encryptionKey},
		{"s3://b/../x", map[string]string{accessKey: "a", secretKey: "CANARY"}, "dotted"},
		{"s3://b", map[string]string{keyFile: "/no/such/file"}, "/no/such/file"},
	} {
		_, err := New(test.uri, test.options, nil)
		if ufs.Errno(err) != syscall.EINVAL || !strings.Contains(err.Error(), test.says) || strings.Contains(err.Error(), "CANARY") {
			t.Errorf("%s %v: %v", test.uri, test.options, err)
		}
	}
}

// Keys in a file are read again when it changes.
func TestCredentialsFile(t *testing.T) {
	alone(t)
	path := filepath.Join(t.TempDir(), "keys")
	write := func(id string, at time.Time) {
		t.Helper()
		text := "[other]\naws_access_key_id=x\naws_secret_access_key=x\n[default]\naws_access_key_id = " + id + "\naws_secret_access_key = s\naws_session_token=t\n"
		if err := errors.Join(os.WriteFile(path, []byte(text), 0o600), os.Chtimes(path, at, at)); err != nil {
			t.Fatal(err)
		}
	}
	write("one", time.Unix(1000, 0))
	var log bytes.Buffer
	opt, err := configure("s3://b", map[string]string{keyFile: path}, slog.New(slog.NewTextHandler(&log, nil)))
	if err != nil {
		t.Fatal(err)
	}
	for i, id := range []string{"one", "two", "three"} {
		write(id, time.Unix(int64(1000+i), 0))
		if v, err := opt.Credentials.GetWithContext(&credentials.CredContext{}); err != nil || v.AccessKeyID != id || v.SessionToken != "t" {
			t.Errorf("want %s: %+v, %v", id, v, err)
		}
	}
	for _, spoil := range []func() error{func() error { return os.WriteFile(path, []byte("half"), 0o600) }, func() error { return os.Remove(path) }} {
		if err := spoil(); err != nil {
			t.Fatal(err)
		}
		if v, err := opt.Credentials.GetWithContext(&credentials.CredContext{}); err != nil || v.AccessKeyID != "three" {
			t.Errorf("without keys in the file the old ones do not stay: %+v, %v", v, err)
		}
	}
	if n := strings.Count(log.String(), "the old ones stay in use"); n != 1 {
		t.Errorf("logged %d times: %s", n, &log)
	}
}

// An option about security works or is refused.
func TestSecurityOptions(t *testing.T) {
	alone(t)
	mount := func(options string) error {
		given := map[string]string{accessKey: "a", secretKey: "b"}
		for pair := range strings.FieldsSeq(options) {
			name, value, _ := strings.Cut(pair, "=")
			given[name] = value
		}
		_, err := configure("s3://b", given, nil)
		return err
	}
	for _, options := range []string{
		"fs.s3a.encryption.algorithm=CSE-KMS", "fs.s3a.encryption.algorithm=DSSE-KMS", "fs.s3a.encryption.key=CANARY", "fs.s3a.encryption.context=a=b",
		"fs.s3a.encryption.algorithm=AES256 fs.s3a.encryption.key=CANARY", "fs.s3a.encryption.algorithm=SSE-KMS fs.s3a.encryption.context=a",
		"fs.s3a.encryption.cse.kms.region=x", "fs.s3a.encryption.cse.custom.keyring.class.name=x", "alluxio.underfs.s3.server.side.encryption.enabled=yes",
		"fs.s3a.acl.default=Everybody", "alluxio.underfs.s3.inherit.acl=true", "fs.s3a.access.grants.enabled=true", "fs.s3a.accesspoint.required=true",
		"fs.s3a.bucket.b.accesspoint.arn=x", "fs.s3a.create.header.x-amz-acl=private",
		"fs.s3a.connection.ssl.enabled=maybe", "fs.s3a.connection.ssl.enabled=true fs.s3a.endpoint=http://h", "fs.s3a.endpoint.fips=true",
		"alluxio.underfs.s3.secure.http.trust.all.certs=true", "aws.disableCertChecking=false", "fs.s3a.proxy.ssl.enabled=true", "fs.s3a.proxy.password=CANARY",
		"fs.s3a.signing-algorithm=S3SignerType", "alluxio.underfs.s3.signer.algorithm=QueryStringSignerType", "fs.s3a.custom.signers=x", "fs.s3a.http.signer.enabled=true",
		"fs.s3a.aws.credentials.provider=com.example.OwnProvider", "fs.s3a.aws.credentials.provider.mapping=a=b", "fs.s3a.delegation.token.binding=x",
		"hadoop.security.credential.provider.path=jceks://x", "alluxio.underfs.s3.assumerole.rolearn=x", "aws.roleArn=x",
		"fs.s3a.aws.credentials.provider=org.apache.hadoop.fs.s3a.auth.AssumedRoleCredentialProvider", "fs.s3a.assumed.role.external.id=x",
		"fs.s3a.assumed.role.session.duration=1m", "fs.s3a.assumed.role.policy={", "fs.s3a.assumed.role.sts.endpoint=ftp://h",
		"goosefs.underfs.s3.credentials.endpoint=nowhere goosefs.underfs.s3.role.arn=r", "aws.accessKeyId= aws.secretKey= fs.s3a.session.token=CANARY",
	} {
		if err := mount(options); err == nil || strings.Contains(err.Error(), "CANARY") {
			t.Errorf("%s: %v", options, err)
		}
	}
	for _, options := range []string{
		"fs.s3a.signing-algorithm=AWS4SignerType", "fs.s3a.signing-algorithm=", "fs.s3a.http.signer.enabled=false", "alluxio.underfs.s3.inherit.acl=false",
		"fs.s3a.ssl.channel.mode=default_jsse", "fs.s3a.assumed.role.session.duration=30m", "fs.s3a.connection.ssl.enabled=false fs.s3a.endpoint=http://h",
		"fs.s3a.authoritative.path=/a", "fs.s3a.paging.maximum=5000", "fs.s3a.bucket.other.custom.signers=x", "fs.s3a.bucket.b.c.access.key=x",
		"fs.cosn.client-side-encryption.enabled=true",
	} {
		if err := mount(options); err != nil {
			t.Errorf("%s: %v", options, err)
		}
	}
}

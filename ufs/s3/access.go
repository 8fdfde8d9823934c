package s3

import (
	"cmp"
	"context"
	"encoding/base64"
	"log/slog"
	"net/http"
	"net/url"
	"strings"

	"goosefs/ufs/object"
	"goosefs/ufs/object/keys"
	"goosefs/ufs/options"

	"github.com/minio/minio-go/v7/pkg/encrypt"
	"github.com/minio/minio-go/v7/pkg/s3utils"
)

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

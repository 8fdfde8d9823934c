package s3

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"maps"
	"os"

	"goosefs/ufs/object/keys"

	"github.com/aws/aws-sdk-go-v2/aws"
)

// WithOwnCredentials returns the options of a mount with this process's keys, from the AWS_* variables or a profile, in place of the profile's
// name. It adds the endpoint and region that come with them, unless the options have their own. temporary reports that the keys expire.
func WithOwnCredentials(ctx context.Context, given map[string]string) (all map[string]string, temporary bool, err error) {
	v := Options().Pick(given)
	if v[accessKey] != "" || v[keyFile] != "" {
		return nil, false, errors.New("the options name keys already")
	}
	in, err := load(ctx, v, false)
	if err != nil {
		return nil, false, err
	}
	var found aws.Credentials
	switch {
	case v[profile] == "" && in.env.Credentials.HasKeys():
		found = in.env.Credentials
	case in.profileHasKeys():
		if found, err = in.profileKeys(ctx); err != nil {
			return nil, false, withoutOutput(err)
		}
	default:
		return nil, false, errors.New("there are no keys in AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or in the profile; sudo passes on neither without -E")
	}
	all = map[string]string{accessKey: found.AccessKeyID, secretKey: found.SecretAccessKey, sessionToken: found.SessionToken}
	maps.Copy(all, given)
	all[profile] = ""
	for name, value := range map[string]string{endpoint: in.endpoint(), region: cmp.Or(in.aws.Region, in.profile.Region)} {
		if v[name] == "" && value != "" {
			all[name] = value
		}
	}
	return all, found.SessionToken != "", nil
}

// ProcessKeys returns the keys that Amazon's tools would find in this process, also those of a role, and the region of its profile. The keys
// are empty if there are none.
func ProcessKeys(ctx context.Context) (found aws.Credentials, region string, err error) {
	v := Options().Pick(nil)
	c := &chain{v: v, order: append(usual(), fromNowhere), ec2: keys.CloudOf(os.DirFS("/sys")) == keys.Amazon, log: slog.New(slog.DiscardHandler)}
	in, _ := load(ctx, v, false) // fetch reports the error
	value, err := c.fetch(ctx)
	return aws.Credentials{AccessKeyID: value.AccessKeyID, SecretAccessKey: value.SecretAccessKey, SessionToken: value.SessionToken}, in.aws.Region, err
}

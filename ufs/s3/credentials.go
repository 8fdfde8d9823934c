package s3

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"slices"
	"strings"

	"goosefs/ufs/object"
	"goosefs/ufs/object/keys"
	"goosefs/ufs/options"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/config"
	awskeys "github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/minio/minio-go/v7/pkg/credentials"
)

func errorf(name, text string, args ...any) error {
	return fmt.Errorf("option "+name+": "+text, args...)
}

// A source is a place where keys may be.
type source int

const (
	fromOptions     source = iota
	fromFile               // that the mount names
	fromToken              // a web identity that the mount names
	fromURL                // that the mount names
	fromEnvironment        // AWS_ACCESS_KEY_ID
	fromEnvToken           // AWS_WEB_IDENTITY_TOKEN_FILE
	fromProfile            // of ~/.aws
	fromContainer          // ECS and EKS Pod Identity
	fromInstance           // EC2's metadata service
	fromNowhere            // requests are not signed
)

// usual is the order in which keys are looked for: what the mount names, then the chain of Amazon's tools.
func usual() []source {
	return []source{fromOptions, fromFile, fromToken, fromURL, fromEnvironment, fromEnvToken, fromProfile, fromContainer, fromInstance}
}

// classes are the sources that the provider classes of Hadoop and of Amazon's SDKs stand for.
func classes() map[string][]source {
	machine := []source{fromURL, fromContainer, fromInstance}
	return map[string][]source{
		"Simple": {fromOptions, fromFile}, "Temporary": {fromOptions, fromFile}, "Basic": {fromOptions}, "SystemProperties": {fromOptions}, "SystemProperty": {fromOptions},
		"EnvironmentVariable": {fromEnvironment}, "Profile": {fromFile, fromProfile},
		"WebIdentityToken": {fromToken, fromEnvToken}, "WebIdentityTokenFile": {fromToken, fromEnvToken},
		"Container": {fromURL, fromContainer}, "InstanceProfile": {fromURL, fromInstance}, "SharedInstanceProfile": {fromURL, fromInstance},
		"IAMInstance": machine, "EC2Container": machine,
		"Default": usual(), "AssumedRole": usual(), "Anonymous": {fromNowhere},
	}
}

// orderOf is where a mount looks for keys. Without a list of classes, a mount that finds none and takes no role reads as anybody may.
func orderOf(v options.Values) ([]source, error) {
	name := provider
	if strings.Contains(v[provider], "AssumedRole") {
		if v[role] == "" {
			return nil, errorf(provider, "set %s to the role to take", role)
		}
		name = roleProvider
	}
	order, err := keys.Classes(provider, v[provider], classes())
	if err == nil && v[role] != "" && v[roleProvider] != "" && (name == roleProvider || len(order) == 0) {
		order, err = keys.Classes(roleProvider, v[roleProvider], classes())
	}
	if len(order) == 0 {
		order = append(usual(), fromNowhere)
	}
	if v[profile] != "" && slices.Contains(order, fromProfile) { // it goes before the environment, as --profile does
		order = slices.DeleteFunc(order, func(s source) bool { return s >= fromEnvironment && s != fromProfile })
	}
	return order, err
}

// chain finds the keys of one mount. It is not safe for concurrent use.
type chain struct {
	v     options.Values
	order []source
	ec2   bool // the mount may ask the metadata service at its usual address
	log   *slog.Logger

	file  *credentials.Credentials // for fromFile
	named aws.CredentialsProvider  // for fromURL
}

// credentialsOf gives the keys of a mount; nil if it signs no requests. It does not connect.
func credentialsOf(v options.Values, ec2 bool, log *slog.Logger) (_ *credentials.Credentials, err error) {
	c := &chain{v: v, ec2: ec2, log: cmp.Or(log, slog.New(slog.DiscardHandler))}
	if c.order, err = orderOf(v); err != nil {
		return nil, err
	}
	switch {
	case slices.Equal(c.order, []source{fromNowhere}) && v[role] == "":
		return nil, nil
	case (v[accessKey] == "") != (v[secretKey] == ""):
		return nil, errors.New("options " + accessKey + " and " + secretKey + " go together: one is missing")
	case v[sessionToken] != "" && v[accessKey] == "":
		return nil, errorf(sessionToken, "set %s and %s, too", accessKey, secretKey)
	}
	if err := checkRole(v); err != nil {
		return nil, err
	}
	first := slices.IndexFunc(c.order, func(s source) bool { return c.has(s, settings{}) })
	own := first >= 0 && c.order[first] <= fromURL && slices.Max(c.order[:first+1]) <= fromURL // the process's settings have no say
	if own {
		c.order = c.order[first : first+1]
	}
	if v[keyFile] != "" && slices.Contains(c.order, fromFile) {
		names := object.Keys{ID: "aws_access_key_id", Secret: "aws_secret_access_key", Token: "aws_session_token"}
		if c.file, err = object.FromFile(v[keyFile], cmp.Or(v[profile], os.Getenv("AWS_PROFILE"), "default"), names, log); err != nil {
			return nil, err
		}
	}
	if v[keyEndpoint] != "" {
		if c.named, err = named(v[keyEndpoint]); err != nil {
			return nil, err
		}
	}
	switch plain := own && v[role] == "" && v[rolePolicy] == ""; {
	case plain && c.order[0] == fromOptions:
		return credentials.NewStaticV4(v[accessKey], v[secretKey], v[sessionToken]), nil
	case plain && c.order[0] == fromFile:
		return c.file, nil
	}
	return keys.Renewed(c.fetch, log,
		cmp.Or(os.Getenv("AWS_SHARED_CREDENTIALS_FILE"), config.DefaultSharedCredentialsFilename()),
		cmp.Or(os.Getenv("AWS_CONFIG_FILE"), config.DefaultSharedConfigFilename())), nil
}

// has says whether a source is set up.
func (c *chain) has(s source, in settings) bool {
	switch s {
	case fromOptions:
		return c.v[accessKey] != ""
	case fromFile:
		return c.v[keyFile] != ""
	case fromToken:
		return c.v[tokenFile] != ""
	case fromURL:
		return c.v[keyEndpoint] != ""
	case fromEnvironment:
		return in.env.Credentials.HasKeys()
	case fromEnvToken:
		return in.env.WebIdentityTokenFilePath != ""
	case fromProfile:
		return in.profileHasKeys()
	case fromContainer:
		return in.containerURL() != ""
	case fromInstance:
		return in.instance != nil
	}
	return true
}

// fetch implements [keys.Fetch]. The source that has given keys once is the mount's from then on: a file that is being rewritten, or a service
// that is down, does not turn the mount into somebody else.
func (c *chain) fetch(ctx context.Context) (credentials.Value, error) {
	in, unread := load(ctx, c.v, c.ec2)
	for i, s := range c.order {
		if unread != nil && s >= fromProfile {
			return credentials.Value{}, unread
		}
		if !c.has(s, in) {
			continue
		}
		if s == fromNowhere {
			if c.v[role] != "" || c.v[rolePolicy] != "" {
				break
			}
			c.log.Info("found no keys for a bucket: requests are not signed")
			return credentials.Value{SignerType: credentials.SignatureAnonymous}, nil
		}
		found, err := c.retrieve(ctx, s, in)
		if s == fromInstance && i < len(c.order)-1 && errors.Is(err, errNoRole) {
			c.log.Info("the instance gives no keys", "err", err)
			continue
		}
		if err != nil {
			return credentials.Value{}, withoutOutput(err)
		}
		c.order = []source{s}
		v := credentials.Value{AccessKeyID: found.AccessKeyID, SecretAccessKey: found.SecretAccessKey, SessionToken: found.SessionToken, SignerType: credentials.SignatureV4}
		if found.CanExpire {
			v.Expiration = found.Expires
		}
		return v, nil
	}
	return credentials.Value{}, errors.New("there are none where the mount looks: " + remedy + "; " + provider + " and " + profile + " narrow the search")
}

// remedy is what to do about missing keys.
const remedy = "set " + accessKey + " and " + secretKey + ", or give masters and workers AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, a profile or a role"

// retrieve gets keys from a source, and takes the mount's role with them.
func (c *chain) retrieve(ctx context.Context, s source, in settings) (aws.Credentials, error) {
	var from aws.CredentialsProvider
	switch s {
	case fromToken:
		return webIdentity(ctx, c.v, in, c.v[tokenFile])
	case fromEnvToken:
		return webIdentity(ctx, c.v, in, in.env.WebIdentityTokenFilePath)
	case fromOptions:
		from = awskeys.NewStaticCredentialsProvider(c.v[accessKey], c.v[secretKey], c.v[sessionToken])
	case fromFile:
		v, err := c.file.GetWithContext(nil)
		if err != nil {
			return aws.Credentials{}, err
		}
		from = awskeys.NewStaticCredentialsProvider(v.AccessKeyID, v.SecretAccessKey, v.SessionToken)
	case fromURL:
		from = c.named
	case fromEnvironment:
		from = awskeys.StaticCredentialsProvider{Value: in.env.Credentials}
	case fromProfile:
		from = aws.CredentialsProviderFunc(in.profileKeys)
	case fromContainer:
		from = aws.CredentialsProviderFunc(in.containerKeys)
	case fromInstance:
		from = instanceRole(in.instance, "")
	}
	found, err := from.Retrieve(ctx)
	if err == nil && !found.HasKeys() {
		err = errors.New("the answer has no keys")
	}
	if err != nil || c.v[role] == "" && c.v[rolePolicy] == "" {
		return found, err
	}
	return assume(ctx, c.v, in, found)
}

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

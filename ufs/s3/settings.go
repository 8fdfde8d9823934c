package s3

import (
	"cmp"
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"

	"goosefs/ufs/link"
	"goosefs/ufs/options"

	"github.com/aws/aws-sdk-go-v2/aws"
	awshttp "github.com/aws/aws-sdk-go-v2/aws/transport/http"
	"github.com/aws/aws-sdk-go-v2/config"
	"github.com/aws/aws-sdk-go-v2/credentials/ec2rolecreds"
	"github.com/aws/aws-sdk-go-v2/credentials/endpointcreds"
	"github.com/aws/aws-sdk-go-v2/credentials/processcreds"
	"github.com/aws/aws-sdk-go-v2/feature/ec2/imds"
	"github.com/aws/smithy-go/logging"
)

// settings are what the process's environment and the files in ~/.aws say, as Amazon's library reads them.
type settings struct {
	aws      aws.Config // without credentials
	env      config.EnvConfig
	profile  config.SharedConfig
	instance *imds.Client // nil: the metadata service must not be asked
}

// load reads the settings for a mount. It does not connect. If the files are at fault, the settings are those of the environment alone.
func load(ctx context.Context, v options.Values, ec2 bool) (in settings, err error) {
	common := append(libraryOptions(), config.WithCredentialsProvider(aws.AnonymousCredentials{}))
	name := v[profile]
	if v[keyFile] != "" {
		name = "" // it is a section of that file
	}
	if in.aws, err = config.LoadDefaultConfig(ctx, append(common, config.WithSharedConfigProfile(name))...); err != nil {
		in.env, _ = config.NewEnvConfig() // what it could read
		in.aws = aws.Config{Region: in.env.Region, HTTPClient: remote(), ConfigSources: []any{in.env}}
		if in.env.BaseEndpoint != "" {
			in.aws.BaseEndpoint = &in.env.BaseEndpoint
		}
		if missing, ok := errors.AsType[config.SharedConfigProfileNotExistError](err); ok {
			return in, fmt.Errorf("there is no profile %q in ~/.aws: check --profile, %s or AWS_PROFILE", missing.Profile, profile)
		}
		return in, fmt.Errorf("the AWS_* variables and the files in ~/.aws: %w", err)
	}
	for _, s := range in.aws.ConfigSources {
		switch s := s.(type) {
		case config.EnvConfig:
			in.env = s
		case config.SharedConfig:
			in.profile = s
		}
	}
	if in.env.EC2IMDSClientEnableState != imds.ClientDisabled && (ec2 || cmp.Or(in.env.EC2IMDSEndpoint, in.profile.EC2IMDSEndpoint) != "") {
		in.instance = imds.NewFromConfig(in.aws, metadataOptions)
	}
	return in, nil
}

// libraryOptions keep the library from asking the metadata service on its own, as the mode "auto" does, and from printing.
func libraryOptions() []func(*config.LoadOptions) error {
	return []func(*config.LoadOptions) error{
		config.WithDefaultsMode(aws.DefaultsModeLegacy), config.WithHTTPClient(remote()), config.WithLogger(logging.Nop{}),
		config.WithRetryMaxAttempts(1), // the request that needs the keys is repeated
	}
}

// remote is the client for STS and SSO. It connects to no reserved address.
func remote() *awshttp.BuildableClient {
	return awshttp.NewBuildableClient().
		WithDialerOptions(func(d *net.Dialer) { d.Control = link.AddressRule{Configured: true}.Control }).
		WithTransportOptions(func(t *http.Transport) { t.DisableKeepAlives = true })
}

// endpoint is the URL of S3 that the settings name; "" if none.
func (in settings) endpoint() string {
	if ignore := cmp.Or(in.env.IgnoreConfiguredEndpoints, in.profile.IgnoreConfiguredEndpoints); ignore != nil && *ignore {
		return ""
	}
	ofEnv, _, _ := in.env.GetServiceBaseEndpoint(context.Background(), "S3")
	ofProfile, _, _ := in.profile.GetServiceBaseEndpoint(context.Background(), "S3")
	return cmp.Or(ofEnv, in.env.BaseEndpoint, ofProfile, in.profile.BaseEndpoint)
}

// dualStack reports whether the settings ask for Amazon's endpoints that also have IPv6.
func (in settings) dualStack() bool {
	return cmp.Or(in.env.UseDualStackEndpoint, in.profile.UseDualStackEndpoint) == aws.DualStackEndpointStateEnabled
}

// authorities are the system's and those of AWS_CA_BUNDLE; nil if that is not set.
func (in settings) authorities() (*x509.CertPool, error) {
	path := cmp.Or(in.env.CustomCABundle, in.profile.CustomCABundle)
	if path == "" {
		return nil, nil
	}
	pool, err := x509.SystemCertPool()
	if err != nil {
		pool = x509.NewCertPool()
	}
	if text, err := os.ReadFile(path); err != nil || !pool.AppendCertsFromPEM(text) {
		return nil, errors.New("AWS_CA_BUNDLE or ca_bundle: cannot read certificates from " + path)
	}
	return pool, nil
}

// profileHasKeys says whether the profile has keys, or a way to get them.
func (in settings) profileHasKeys() bool {
	p := in.profile
	return p.Credentials.HasKeys() || cmp.Or(p.RoleARN, p.CredentialProcess, p.WebIdentityTokenFile, p.SSOSessionName, p.SSOStartURL, p.LoginSession) != ""
}

// profileKeys follows the profile: to its keys, its roles, its process or its single sign-on.
func (in settings) profileKeys(ctx context.Context) (aws.Credentials, error) {
	cfg, err := config.LoadDefaultConfig(ctx, append(libraryOptions(),
		config.WithSharedConfigProfile(in.profile.Profile), config.WithDefaultRegion(defaultRegion),
		config.WithEC2RoleCredentialOptions(func(o *ec2rolecreds.Options) { o.Client = metadata{client: in.instance} }),
		config.WithEndpointCredentialOptions(func(o *endpointcreds.Options) { o.HTTPClient = containerClient() }),
	)...)
	if err != nil {
		return aws.Credentials{}, err
	}
	return cfg.Credentials.Retrieve(ctx)
}

// withoutOutput keeps what a credential_process has printed, which may be keys, out of an error.
func withoutOutput(err error) error {
	if errors.As(err, new(*processcreds.ProviderError)) {
		return errors.New("the profile's credential_process failed or printed no keys: run it by hand to see why")
	}
	return err
}

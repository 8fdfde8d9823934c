package s3

import (
	"cmp"
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/http"
	"os"
	"slices"

	"goosefs/ufs/link"
	"goosefs/ufs/object"
	"goosefs/ufs/object/keys"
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

// The options that are read, by the first of their names.
const (
	endpoint      = "goosefs.underfs.s3.endpoint"
	region        = "goosefs.underfs.s3.region"
	secure        = "goosefs.underfs.s3.secure.http.enabled"
	pathStyle     = "goosefs.underfs.s3.disable.dns.buckets"
	accessKey     = "aws.accessKeyId"
	secretKey     = "aws.secretKey"
	sessionToken  = "aws.sessionToken"
	provider      = "fs.s3a.aws.credentials.provider"
	keyFile       = "goosefs.underfs.s3.credentials.file"
	profile       = "goosefs.underfs.s3.credentials.profile"
	keyEndpoint   = "goosefs.underfs.s3.credentials.endpoint"
	tokenFile     = "goosefs.underfs.s3.web.identity.token.file"
	role          = "goosefs.underfs.s3.role.arn"
	stsEndpoint   = "goosefs.underfs.s3.sts.endpoint"
	stsRegion     = "goosefs.underfs.s3.sts.region"
	roleProvider  = "fs.s3a.assumed.role.credentials.provider"
	roleSession   = "goosefs.underfs.s3.role.session.name"
	roleDuration  = "goosefs.underfs.s3.role.session.duration"
	rolePolicy    = "goosefs.underfs.s3.role.policy"
	externalID    = "goosefs.underfs.s3.role.external.id"
	acl           = "goosefs.underfs.s3.acl"
	encrypts      = "goosefs.underfs.s3.server.side.encryption.enabled"
	kmsContext    = "goosefs.underfs.s3.encryption.context"
	requesterPays = "goosefs.underfs.s3.requester.pays.enabled"
	versioned     = "goosefs.underfs.s3.versions.enabled"
	listV1        = "goosefs.underfs.s3.list.objects.v1"
	encryption    = "goosefs.underfs.s3.encryption"
	encryptionKey = "goosefs.underfs.s3.encryption.key"
	storageClass  = "goosefs.underfs.s3.storage.class"
	partSize      = "goosefs.underfs.s3.upload.part.size"
	uploads       = "goosefs.underfs.s3.upload.threads"
	cleanAge      = "goosefs.underfs.s3.intermediate.upload.clean.age"
	connections   = "goosefs.underfs.s3.threads.max"
)

// Options are all the options of an S3 mount, as GooseFS's, Alluxio's and Hadoop's users write them.
func Options() options.Table {
	return slices.Concat(options.Table{
		{Name: endpoint, Aliases: []string{"alluxio.underfs.s3.endpoint", "fs.s3a.endpoint"}, Default: "$AWS_ENDPOINT_URL_S3, $AWS_ENDPOINT_URL, the profile's, or s3.amazonaws.com", Meaning: "host[:port] or URL of the store, without the bucket. It may have a path"},
		{Name: region, Aliases: []string{"alluxio.underfs.s3.region", "alluxio.underfs.s3.endpoint.region", "fs.s3a.endpoint.region", "aws.region"}, Meaning: "region of the bucket; Amazon is asked for it, other stores get $AWS_REGION, the profile's, or us-east-1"},
		{Name: secure, Aliases: []string{"alluxio.underfs.s3.secure.http.enabled", "fs.s3a.connection.ssl.enabled"}, Default: "true", Meaning: "use https; an endpoint that is a URL sets this itself"},
		{Name: pathStyle, Aliases: []string{"alluxio.underfs.s3.disable.dns.buckets", "fs.s3a.path.style.access"}, Default: "false for Amazon, else true", Meaning: "the bucket is in the path of URLs, not in the host's name"},
		{Name: accessKey, Aliases: []string{"s3a.accessKeyId", "fs.s3a.access.key", "fs.s3.awsAccessKeyId", "access-key"}, Secret: true, Meaning: "access key"},
		{Name: secretKey, Aliases: []string{"s3a.secretKey", "fs.s3a.secret.key", "fs.s3.awsSecretAccessKey", "secret-key"}, Secret: true, Meaning: "its secret"},
		{Name: sessionToken, Aliases: []string{"fs.s3a.session.token"}, Secret: true, Meaning: "token of temporary keys"},
		{Name: provider, Accepts: keys.Accepts(provider, classes()), Meaning: "Hadoop's classes that say where keys are looked for, in order. Anonymous: requests are not signed. An unknown class is refused"},
		{Name: keyFile, Meaning: "file with keys, in the form of ~/.aws/credentials, read again when it changes"},
		{Name: profile, Default: "$AWS_PROFILE or default", Meaning: "section of that file, or else profile in ~/.aws"},
		{Name: keyEndpoint, Meaning: "URL that answers with temporary keys, as the agents of containers and the metadata service of EC2 do"},
		{Name: tokenFile, Default: "$AWS_WEB_IDENTITY_TOKEN_FILE", Meaning: "web identity: file with the token, read again for each new key"},
		{Name: role, Aliases: []string{"fs.s3a.assumed.role.arn"}, Default: "with a web identity, $AWS_ROLE_ARN", Meaning: "role to assume with the keys or the web identity"},
		{Name: roleProvider, Meaning: "Hadoop's classes that say where to look for the keys that assume the role"},
		{Name: roleSession, Aliases: []string{"fs.s3a.assumed.role.session.name"}, Default: "$AWS_ROLE_SESSION_NAME or goosefs", Meaning: "name of the role's session"},
		{Name: roleDuration, Aliases: []string{"fs.s3a.assumed.role.session.duration"}, Default: "1h", Meaning: "how long the role's keys are valid, from 15m to 12h"},
		{Name: rolePolicy, Aliases: []string{"fs.s3a.assumed.role.policy"}, Meaning: "policy in JSON that narrows the role"},
		{Name: externalID, Aliases: []string{"fs.s3a.assumed.role.external.id"}, Meaning: "external id that the role asks for"},
		{Name: stsEndpoint, Aliases: []string{"fs.s3a.assumed.role.sts.endpoint"}, Default: "$AWS_ENDPOINT_URL_STS, $AWS_ENDPOINT_URL, or the region's", Meaning: "host or URL that gives the keys of a role"},
		{Name: stsRegion, Aliases: []string{"fs.s3a.assumed.role.sts.endpoint.region"}, Default: "the mount's, or $AWS_REGION", Meaning: "region of that endpoint"},
		{Name: requesterPays, Aliases: []string{"fs.s3a.requester.pays.enabled"}, Default: "false", Meaning: "pay for requests to a requester-pays bucket"},
		{Name: versioned, Default: "false", Meaning: "pin reads by version id, so that a file that is replaced can be read to its end; listings go through old versions, too"},
		{Name: QueueOption, Meaning: "URL of the SQS queue that gets the bucket's notifications; the leading master reads it with the mount's keys"},
		{Name: listV1, Aliases: []string{"alluxio.underfs.s3.list.objects.v1"}, Default: "false", Meaning: "list with ListObjects, for stores without ListObjectsV2"},
		{Name: encryption, Aliases: []string{"fs.s3a.encryption.algorithm", "fs.s3a.server-side-encryption-algorithm"}, Meaning: "SSE-S3 (or AES256), SSE-KMS or SSE-C for new files; without it the bucket decides"},
		{Name: encryptionKey, Aliases: []string{"fs.s3a.encryption.key", "fs.s3a.server-side-encryption.key"}, Secret: true, Meaning: "id of the KMS key, or with SSE-C the key, 32 bytes in base64"},
		{Name: kmsContext, Aliases: []string{"fs.s3a.encryption.context"}, Meaning: "context of SSE-KMS, as in project=a,team=b"},
		{Name: encrypts, Aliases: []string{"alluxio.underfs.s3.server.side.encryption.enabled"}, Default: "false", Meaning: "SSE-S3 for new files, unless another encryption is set"},
		{Name: acl, Aliases: []string{"fs.s3a.acl.default"}, Meaning: "canned ACL of new objects, such as bucket-owner-full-control or BucketOwnerFullControl"},
		{Name: storageClass, Aliases: []string{"fs.s3a.create.storage.class"}, Meaning: "storage class of new files"},
		{Name: partSize, Aliases: []string{"alluxio.underfs.s3.streaming.upload.partition.size", "fs.s3a.multipart.size"}, Default: "8MB", Meaning: "length of an upload's parts, from 5MB"},
		{Name: uploads, Aliases: []string{"alluxio.underfs.s3.upload.threads.max", "fs.s3a.fast.upload.active.blocks"}, Meaning: "the most parts of one file that are uploaded in parallel; by default as many as the network carries"},
		{Name: cleanAge, Aliases: []string{"alluxio.underfs.s3.intermediate.upload.clean.age"}, Default: "0", Meaning: "abort incomplete uploads below the mount that are older than this, including those of other programs; 0: never"},
	}, link.LimitOptions("", connections, "alluxio.underfs.s3.threads.max", "fs.s3a.connection.maximum"), object.AttributeOptions(), foreign(), refused())
}

// refused are options about security that goosefs cannot follow.
func refused() options.Table {
	return options.Table{
		{Name: "fs.s3a.signing-algorithm", Aliases: []string{"fs.s3a.s3.signing-algorithm", "fs.s3a.sts.signing-algorithm", "goosefs.underfs.s3.signer.algorithm", "alluxio.underfs.s3.signer.algorithm"},
			Refused: true, Harmless: []string{"AWS4SignerType", "AWSS3V4SignerType"}, Meaning: "requests are signed by version 4"},
		{Name: "goosefs.underfs.s3.inherit.acl", Aliases: []string{"alluxio.underfs.s3.inherit.acl"},
			Refused: true, Harmless: []string{"false"}, Meaning: "permissions do not come from the bucket: set them with fs chmod and fs chown"},
		{Name: "fs.s3a.endpoint.fips", Refused: true, Harmless: []string{"false"}, Meaning: "name the FIPS endpoint in " + endpoint},
		{Name: "fs.s3a.security.credential.provider.path", Aliases: []string{"hadoop.security.credential.provider.path"},
			Refused: true, Meaning: "Java's key stores are not read: see " + keyFile},
		options.Rest("goosefs.underfs.s3.", "alluxio.underfs.s3.", "fs.s3a.", "fs.s3.", "s3a.", "aws."),
	}
}

// foreign are options that manifests for other programs often have.
func foreign() (all options.Table) {
	reasons := map[string]string{
		"fs.s3a.impl":                    "a Java class",
		"fs.AbstractFileSystem.s3a.impl": "a Java class",
		"fs.s3a.ssl.channel.mode":        "it chooses among Java's libraries for TLS",
		"fs.s3a.buffer.dir":              "parts wait in memory",
		"fs.s3a.fast.upload":             "always so",
		"fs.s3a.fast.upload.buffer":      "parts wait in memory",
		"fs.s3a.multipart.threshold":     "a file that fits into one part is sent by one PUT",
		"fs.s3a.multipart.purge":         "see " + cleanAge,
		"fs.s3a.multipart.purge.age":     "see " + cleanAge,
		"fs.s3a.threads.max":             "see " + uploads,
		"fs.s3a.attempts.maximum":        "retries are bounded by time",
		"fs.s3a.committer.name":          "files are published whole",
	}
	for _, name := range slices.Sorted(maps.Keys(reasons)) {
		all = append(all, options.Option{Name: name, Unused: true, Meaning: reasons[name]})
	}
	return all
}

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

package s3

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/netip"
	"net/url"
	"os"
	"strings"
	"time"

	"goosefs/ufs/object/keys"
	"goosefs/ufs/options"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/config"
	awskeys "github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/credentials/ec2rolecreds"
	"github.com/aws/aws-sdk-go-v2/credentials/endpointcreds"
	"github.com/aws/aws-sdk-go-v2/credentials/stscreds"
	"github.com/aws/aws-sdk-go-v2/feature/ec2/imds"
	"github.com/aws/aws-sdk-go-v2/service/sts"
)

// defaultRegion signs where no region is known.
const defaultRegion = "us-east-1"

// checkRole judges the options of a role.
func checkRole(v options.Values) error {
	if life, err := v.Age(roleDuration, time.Hour); err != nil || life < 15*time.Minute || life > 12*time.Hour {
		return errorf(roleDuration, "want a time span from 15m to 12h")
	}
	if v[rolePolicy] != "" && !json.Valid([]byte(v[rolePolicy])) {
		return errorf(rolePolicy, "want a policy in JSON")
	}
	if v[externalID] != "" && v[role] == "" {
		return errorf(externalID, "set %s to the role to take", role)
	}
	if v[stsEndpoint] != "" {
		_, _, err := keys.ParseURL(stsEndpoint, stsURL(v))
		return err
	}
	return nil
}

// stsURL is the mount's endpoint of STS, which Hadoop's users write without a scheme.
func stsURL(v options.Values) string {
	if strings.Contains(v[stsEndpoint], "://") {
		return v[stsEndpoint]
	}
	return "https://" + v[stsEndpoint]
}

func stsClient(v options.Values, in settings, with aws.CredentialsProvider) *sts.Client {
	return sts.NewFromConfig(in.aws, func(o *sts.Options) {
		o.Credentials, o.Region = with, cmp.Or(v[stsRegion], v[region], o.Region, defaultRegion)
		if v[stsEndpoint] != "" {
			o.BaseEndpoint = aws.String(stsURL(v))
		}
	})
}

// session is the name, the life and the policy of a role's keys. checkRole has judged them.
func session(v options.Values, in settings) (name string, life time.Duration, policy *string) {
	life, _ = v.Age(roleDuration, time.Hour)
	if v[rolePolicy] != "" {
		policy = aws.String(v[rolePolicy])
	}
	return cmp.Or(v[roleSession], in.env.RoleSessionName, "goosefs"), life, policy
}

// assume trades keys for those of the mount's role.
func assume(ctx context.Context, v options.Values, in settings, with aws.Credentials) (aws.Credentials, error) {
	if v[role] == "" {
		return aws.Credentials{}, errorf(rolePolicy, "set %s to the role that it narrows", role)
	}
	return stscreds.NewAssumeRoleProvider(stsClient(v, in, awskeys.StaticCredentialsProvider{Value: with}), v[role], func(o *stscreds.AssumeRoleOptions) {
		o.RoleSessionName, o.Duration, o.Policy = session(v, in)
		if v[externalID] != "" {
			o.ExternalID = aws.String(v[externalID])
		}
	}).Retrieve(ctx)
}

// webIdentity trades the token in a file for the keys of the mount's role, or else the process's. Hadoop's options about assumed roles
// ask for two steps: the process's role, and with its keys the mount's.
func webIdentity(ctx context.Context, v options.Values, in settings, file string) (aws.Credentials, error) {
	chained := v[externalID] != "" || in.env.RoleARN != "" && (strings.Contains(v[provider], "AssumedRole") || v[roleProvider] != "") && v[role] != ""
	arn := cmp.Or(v[role], in.env.RoleARN)
	if chained {
		arn = in.env.RoleARN
	}
	if arn == "" && (chained || v[stsEndpoint] == "") { // MinIO's STS finds the rights in the token
		return aws.Credentials{}, errors.New("a web identity needs a role: set AWS_ROLE_ARN")
	}
	found, err := stscreds.NewWebIdentityRoleProvider(stsClient(v, in, nil), arn, identityFile(file), func(o *stscreds.WebIdentityRoleOptions) {
		name, life, policy := session(v, in)
		if o.RoleSessionName = name; !chained {
			o.Duration, o.Policy = life, policy
		}
	}).Retrieve(ctx)
	if err != nil || !chained {
		return found, err
	}
	return assume(ctx, v, in, found)
}

// identityFile is a file with a web identity token.
type identityFile string

// GetIdentityToken implements stscreds.IdentityTokenRetriever. Nothing but a token leaves this host.
func (f identityFile) GetIdentityToken() ([]byte, error) {
	text, err := os.ReadFile(string(f))
	if err != nil {
		return nil, err
	}
	token := strings.TrimSpace(string(text))
	if strings.Count(token, ".") != 2 || strings.ContainsAny(token, " \t\r\n:/") {
		return nil, errors.New(string(f) + " holds no web identity token")
	}
	return []byte(token), nil
}

// Keys of the role that an instance, a task or a pod has.

const (
	rolesPath = "/iam/security-credentials/" // below /latest/meta-data
	tokenLife = "X-Aws-Ec2-Metadata-Token-Ttl-Seconds"

	metadataTimeout  = 2 * time.Second // a container that is too many hops away gets no answer
	containerTimeout = 10 * time.Second
)

// named gives the keys at a URL that the mount names. The token of the process's container goes only to the URL that the environment has for it.
func named(from string) (aws.CredentialsProvider, error) {
	u, allow, err := keys.ParseURL(keyEndpoint, from)
	if err != nil {
		return nil, err
	}
	if name, found := strings.CutPrefix(u.Path+"/", "/latest/meta-data"+rolesPath); found {
		client := imds.New(imds.Options{Endpoint: u.Scheme + "://" + u.Host, ClientEnableState: imds.ClientEnabled}, metadataOptions)
		return instanceRole(client, strings.Trim(name, "/")), nil
	}
	var in settings
	in.env, _ = config.NewEnvConfig() // what it could read
	return endpointcreds.New(from, func(o *endpointcreds.Options) {
		o.HTTPClient, o.Retryer = keys.Strict{Client: keys.Local(containerTimeout, allow...)}, aws.NopRetryer{}
		if from == in.containerURL() {
			o.AuthorizationTokenProvider = endpointcreds.TokenProviderFunc(in.containerToken)
		}
	}), nil
}

// containerURL is where ECS or EKS Pod Identity gives keys; "" outside of them.
func (in settings) containerURL() string {
	if path := in.env.ContainerCredentialsRelativePath; path != "" {
		return "http://169.254.170.2" + path
	}
	return in.env.ContainerCredentialsEndpoint
}

// containerAgents are the addresses of the agents of ECS and EKS.
func containerAgents() []netip.Prefix {
	return []netip.Prefix{netip.MustParsePrefix("169.254.170.2/32"), netip.MustParsePrefix("169.254.170.23/32"), netip.MustParsePrefix("fd00:ec2::23/128")}
}

func containerClient() keys.Strict {
	return keys.Strict{Client: keys.Local(containerTimeout, containerAgents()...)}
}

func (in settings) containerToken() (string, error) {
	path := os.Getenv("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE")
	if path == "" {
		return in.env.ContainerAuthorizationToken, nil
	}
	text, err := os.ReadFile(path)
	return strings.TrimSpace(string(text)), err
}

func (in settings) containerKeys(ctx context.Context) (aws.Credentials, error) {
	u, err := url.Parse(in.containerURL())
	if err != nil || u.Scheme != "https" && !besideHost(u.Hostname()) {
		return aws.Credentials{}, errors.New("AWS_CONTAINER_CREDENTIALS_FULL_URI: want a URL of https, of loopback, or of the agent of ECS or EKS")
	}
	return endpointcreds.New(u.String(), func(o *endpointcreds.Options) {
		o.HTTPClient, o.Retryer, o.AuthorizationTokenProvider = containerClient(), aws.NopRetryer{}, endpointcreds.TokenProviderFunc(in.containerToken)
	}).Retrieve(ctx)
}

// besideHost says whether what goes to a host crosses no network.
func besideHost(host string) bool {
	ip, _ := netip.ParseAddr(host)
	for _, agent := range containerAgents() {
		if agent.Contains(ip) {
			return true
		}
	}
	return ip.IsLoopback() || host == "localhost"
}

// metadataOptions are those of each client of the metadata service.
func metadataOptions(o *imds.Options) {
	allow := []netip.Prefix{netip.MustParsePrefix("169.254.169.254/32"), netip.MustParsePrefix("fd00:ec2::254/128")}
	if o.Endpoint != "" {
		_, allow, _ = keys.ParseURL("", o.Endpoint) // the library refuses a bad one
	}
	o.HTTPClient, o.Retryer = lenient{keys.Local(metadataTimeout, allow...)}, aws.NopRetryer{}
}

// lenient takes a session token whose answer does not repeat how long it lives, as Amazon's command line does.
type lenient struct{ client *http.Client }

// Do implements imds.HTTPClient.
func (l lenient) Do(r *http.Request) (*http.Response, error) {
	answer, err := l.client.Do(r)
	if err == nil && r.Method == http.MethodPut && answer.Header.Get(tokenLife) == "" {
		answer.Header.Set(tokenLife, r.Header.Get(tokenLife))
	}
	return answer, err
}

// instanceRole gives the keys of a role of the instance; without a name, of the one that it has.
func instanceRole(client *imds.Client, name string) aws.CredentialsProvider {
	return ec2rolecreds.New(func(o *ec2rolecreds.Options) { o.Client = metadata{client, name} })
}

// metadata is the library's only way to the metadata service.
type metadata struct {
	client *imds.Client // nil: it must not be asked
	role   string       // "": the service names it
}

var errNoRole = errors.New("the instance names no role")

// GetMetadata implements ec2rolecreds.GetMetadataAPIClient.
func (m metadata) GetMetadata(ctx context.Context, in *imds.GetMetadataInput, opts ...func(*imds.Options)) (*imds.GetMetadataOutput, error) {
	switch {
	case m.client == nil:
		return nil, errors.New("the metadata service is asked only on EC2 and for Amazon's endpoints, unless AWS_EC2_METADATA_SERVICE_ENDPOINT names it")
	case in.Path == rolesPath && m.role != "":
		return &imds.GetMetadataOutput{Content: io.NopCloser(strings.NewReader(m.role))}, nil
	}
	out, err := m.client.GetMetadata(ctx, in, opts...)
	var answer interface{ HTTPStatusCode() int }
	if err != nil && in.Path == rolesPath && !(errors.As(err, &answer) && answer.HTTPStatusCode() != 0 && keys.Passing(err)) { // busy is not "no role"
		err = fmt.Errorf("%w: %w", errNoRole, err)
	}
	return out, err
}

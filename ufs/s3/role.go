package s3

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"os"
	"strings"
	"time"

	"goosefs/ufs/object/keys"
	"goosefs/ufs/options"

	"github.com/aws/aws-sdk-go-v2/aws"
	awskeys "github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/credentials/stscreds"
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

package cosn

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/netip"
	"net/url"
	"os"
	"strconv"
	"strings"
	"time"

	"goosefs/ufs/object"
	"goosefs/ufs/object/keys"
	"goosefs/ufs/options"

	"github.com/minio/minio-go/v7/pkg/credentials"
)

// A source is a place where a secret may be. They are in the usual order.
type source int

const (
	fromOptions source = iota
	fromFile
	fromURL // that the mount names
	fromEnvironment
	fromPod      // TKE's web identity
	fromInstance // CVM's metadata service
	fromNowhere  // requests are not signed
)

// classes are the sources that Hadoop's provider classes stand for.
func classes() map[string][]source {
	given := []source{fromOptions, fromFile}
	return map[string][]source{
		"Simple": given, "Session": given, "SessionToken": given, "EnvironmentVariable": {fromEnvironment},
		"OIDCRoleArn": {fromPod}, "CVMInstance": {fromURL, fromInstance}, "CAMCVMInstance": {fromURL, fromInstance}, "Anonymous": {fromNowhere},
	}
}

// mayAskInstance says whether a mount gets the instance's role unasked: only on Tencent's machines, and only for Tencent's endpoints.
func mayAskInstance(cloud keys.Cloud, endpoint string) bool {
	return cloud == keys.Tencent && (strings.HasSuffix(endpoint, ".myqcloud.com") || strings.HasSuffix(endpoint, ".tencentcos.cn"))
}

// credentialsOf finds the first source of a secret that is set up. cvm says that the mount may ask the metadata service at its usual address.
// It does not connect.
func credentialsOf(v options.Values, cvm bool, log *slog.Logger) (*credentials.Credentials, error) {
	order, err := keys.Classes(provider, v[provider], classes())
	if err != nil {
		return nil, err
	}
	if len(order) == 0 {
		order = []source{fromOptions, fromFile, fromURL, fromEnvironment, fromPod, fromInstance}
	}
	switch {
	case (v[secretID] == "") != (v[secretKey] == ""):
		return nil, errors.New("options " + secretID + " and " + secretKey + " go together: one is missing")
	case v[sessionToken] != "" && v[secretID] == "":
		return nil, errors.New("option " + sessionToken + ": set " + secretID + " and " + secretKey + ", too")
	}
	ofEnv := environment()
	for _, s := range order {
		switch {
		case s == fromOptions && v[secretID] != "":
			return credentials.NewStaticV4(v[secretID], v[secretKey], v[sessionToken]), nil
		case s == fromFile && v[keyFile] != "":
			return object.FromFile(v[keyFile], "", object.Keys{ID: "secretId", Secret: "secretKey", Token: "sessionToken"}, log)
		case s == fromURL && v[keyEndpoint] != "":
			_, allow, err := keys.ParseURL(keyEndpoint, v[keyEndpoint])
			if err != nil {
				return nil, err
			}
			return keys.Renewed(instanceRole(v[keyEndpoint], allow...), log), nil
		case s == fromEnvironment && ofEnv != nil:
			return ofEnv, nil
		case s == fromPod && os.Getenv("TKE_WEB_IDENTITY_TOKEN_FILE") != "":
			return keys.Renewed(podRole(cmp.Or(os.Getenv("TKE_REGION"), v[region])), log), nil
		case s == fromInstance && cvm:
			return keys.Renewed(instanceRole(metadataRoles, metadataNetwork()), log), nil
		case s == fromNowhere:
			return nil, nil
		}
	}
	text := "no secret: set " + secretID + " and " + secretKey + ", or " + keyFile + ", or give the pod or the instance a role"
	if v[provider] != "" {
		text += "; " + provider + " narrows the search"
	}
	return nil, errors.New(text)
}

// environment is the secret in the variables of COS's tools, of Hadoop or of Tencent's SDKs; nil if there is none.
func environment() *credentials.Credentials {
	for _, prefix := range []string{"COS_", "COSN_", "TENCENTCLOUD_"} {
		if id, key := os.Getenv(prefix+"SECRET_ID"), os.Getenv(prefix+"SECRET_KEY"); id != "" && key != "" {
			return credentials.NewStaticV4(id, key, os.Getenv(prefix+"SESSION_TOKEN"))
		}
	}
	return nil
}

// Secrets of the role that an instance or a pod has. Tencent's libraries fix the addresses of both services and take no context, so the
// requests are made here.

const (
	metadataRoles = "http://metadata.tencentyun.com/latest/meta-data/cam/security-credentials/"
	sts           = "https://sts.tencentcloudapi.com"
)

// metadataNetwork is where the name of the metadata service leads.
func metadataNetwork() netip.Prefix { return netip.MustParsePrefix("169.254.0.0/16") }

// temporary is a secret as both services give it.
type temporary struct{ TmpSecretId, TmpSecretKey, Token string }

func (t temporary) until(end int64) (credentials.Value, error) {
	if t.TmpSecretId == "" || t.TmpSecretKey == "" || end <= 0 {
		return credentials.Value{}, errors.New("the answer has no secret")
	}
	return credentials.Value{
		AccessKeyID: t.TmpSecretId, SecretAccessKey: t.TmpSecretKey, SessionToken: t.Token, Expiration: time.Unix(end, 0), SignerType: credentials.SignatureV4,
	}, nil
}

// instanceRole asks a metadata service. from is the URL of a role, or of the list of roles, whose first counts.
func instanceRole(from string, allow ...netip.Prefix) keys.Fetch {
	client := keys.Local(5*time.Second, allow...)
	get := func(ctx context.Context, url string) ([]byte, error) {
		r, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
		if err != nil {
			return nil, err
		}
		return ask(client, r)
	}
	return func(ctx context.Context) (credentials.Value, error) {
		body, err := get(ctx, from)
		if list := strings.TrimSuffix(from, "/"); strings.HasSuffix(list, "/security-credentials") {
			if names := strings.Fields(string(body)); len(names) > 0 {
				body, err = get(ctx, list+"/"+url.PathEscape(names[0]))
			} else if err == nil || errors.Is(err, keys.Refusal(http.StatusNotFound)) {
				err = errors.New("the instance has no role: give it one, or set " + secretID + " and " + secretKey)
			}
		}
		if err != nil {
			return credentials.Value{}, fmt.Errorf("metadata service: %w", err)
		}
		var answer struct {
			temporary
			ExpiredTime int64
		}
		_ = json.Unmarshal(body, &answer) // until tells
		return answer.until(answer.ExpiredTime)
	}
}

// podRole trades the token that TKE gives a pod for a secret. The token goes only where the process's environment says.
func podRole(region string) keys.Fetch {
	return func(ctx context.Context) (v credentials.Value, err error) {
		token, err := os.ReadFile(os.Getenv("TKE_WEB_IDENTITY_TOKEN_FILE"))
		if err != nil {
			return v, err
		}
		body, err := json.Marshal(map[string]any{
			"ProviderId": os.Getenv("TKE_PROVIDER_ID"), "RoleArn": os.Getenv("TKE_ROLE_ARN"), "WebIdentityToken": strings.TrimSpace(string(token)),
			"RoleSessionName": "goosefs", "DurationSeconds": 7200,
		})
		if err != nil {
			return v, err
		}
		r, err := http.NewRequestWithContext(ctx, http.MethodPost, cmp.Or(os.Getenv("COS_STS_ENDPOINT"), sts), bytes.NewReader(body))
		if err != nil {
			return v, err
		}
		r.Header = http.Header{
			"Content-Type": {"application/json"}, "Authorization": {"SKIP"}, "X-Tc-Action": {"AssumeRoleWithWebIdentity"}, "X-Tc-Version": {"2018-08-13"},
			"X-Tc-Region": {region}, "X-Tc-Timestamp": {strconv.FormatInt(time.Now().Unix(), 10)},
		}
		r.Close = true
		client := object.Client(netip.Addr{})
		client.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
		if body, err = ask(client, r); err != nil {
			return v, fmt.Errorf("STS: %w", err)
		}
		var answer struct {
			Response struct {
				Credentials temporary
				ExpiredTime int64
				Error       struct{ Code, Message string }
			}
		}
		_ = json.Unmarshal(body, &answer) // until tells
		switch e := answer.Response.Error; {
		case strings.HasPrefix(e.Code, "RequestLimitExceeded"): // errors come with status 200
			return v, fmt.Errorf("STS: %s: %w", e.Code, keys.Refusal(http.StatusTooManyRequests))
		case strings.HasPrefix(e.Code, "InternalError"):
			return v, fmt.Errorf("STS: %s: %w", e.Code, keys.Refusal(http.StatusServiceUnavailable))
		case e.Code != "":
			return v, fmt.Errorf("STS refuses the pod's token for TKE_ROLE_ARN: %s: %s", e.Code, e.Message)
		}
		return answer.Response.Credentials.until(answer.Response.ExpiredTime)
	}
}

// ask gives the body of a successful answer.
func ask(client *http.Client, r *http.Request) ([]byte, error) {
	answer, err := keys.Strict{Client: client}.Do(r)
	if err != nil {
		return nil, err
	}
	defer answer.Body.Close()
	return io.ReadAll(io.LimitReader(answer.Body, 1<<20))
}

package cosn

import (
	"bytes"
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
	"strconv"
	"strings"
	"time"

	"goosefs/ufs/object"
	"goosefs/ufs/object/keys"

	"github.com/minio/minio-go/v7/pkg/credentials"
)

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

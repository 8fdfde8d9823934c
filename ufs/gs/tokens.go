package gs

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"time"

	"goosefs/ufs/object"
	"goosefs/ufs/object/keys"
	"goosefs/ufs/options"

	"github.com/minio/minio-go/v7/pkg/credentials"
	"golang.org/x/oauth2"
	"golang.org/x/oauth2/jwt"
)

const (
	remedy = "set " + keyFile + ", or " + hmacID + " and " + hmacSecret + ", or give masters and workers GOOGLE_APPLICATION_CREDENTIALS"

	scope    = "https://www.googleapis.com/auth/devstorage.read_write"
	tokenURL = "https://oauth2.googleapis.com/token"
	metadata = "169.254.169.254"
)

// ofGoogle says whether an endpoint is Google's own, or one of Private Service Connect.
func ofGoogle(endpoint string) bool { return strings.HasSuffix(endpoint, ".googleapis.com") }

// tokensOf finds the mount's source of OAuth tokens; nil if there is none. Whoever sees a token can use it, so those of the process go only to
// an endpoint that is trusted.
func tokensOf(v options.Values, trusted bool, cloud keys.Cloud, log *slog.Logger) (*credentials.Credentials, error) {
	file, host := v[keyFile], ""
	if trusted {
		file, host = cmp.Or(file, defaultFile()), os.Getenv("GCE_METADATA_HOST")
		if host == "" && cloud == keys.Google {
			host = metadata
		}
	}
	how := strings.ToUpper(v.Or(authType, "APPLICATION_DEFAULT"))
	switch how {
	case "APPLICATION_DEFAULT":
	case "SERVICE_ACCOUNT_JSON_KEYFILE":
		host = ""
	case "COMPUTE_ENGINE":
		file = ""
	case "UNAUTHENTICATED":
		return nil, nil
	default:
		return nil, fmt.Errorf("option %s: none of APPLICATION_DEFAULT, SERVICE_ACCOUNT_JSON_KEYFILE, COMPUTE_ENGINE, UNAUTHENTICATED", authType)
	}
	switch {
	case file != "":
		if _, err := readAccount(file); err != nil {
			return nil, err
		}
		return keys.Renewed(fromFile(file), log, file), nil
	case host != "":
		return fromInstance(host, log)
	case how != "APPLICATION_DEFAULT":
		return nil, fmt.Errorf("option %s: no such credentials here; those of the process and the instance are only for Google's endpoints", authType)
	}
	return nil, nil
}

// defaultFile has the process's application default credentials; "" if it has none.
func defaultFile() string {
	if path := os.Getenv("GOOGLE_APPLICATION_CREDENTIALS"); path != "" {
		return path
	}
	home, _ := os.UserHomeDir()
	path := filepath.Join(cmp.Or(os.Getenv("CLOUDSDK_CONFIG"), filepath.Join("/", home, ".config", "gcloud")), "application_default_credentials.json")
	if _, err := os.Stat(path); err != nil {
		return ""
	}
	return path
}

// account is a file of credentials.
type account struct {
	Type         string `json:"type"`
	TokenURL     string `json:"token_uri"`
	Email        string `json:"client_email"`
	KeyID        string `json:"private_key_id"`
	Key          string `json:"private_key"`
	ClientID     string `json:"client_id"`
	ClientSecret string `json:"client_secret"`
	RefreshToken string `json:"refresh_token"`
}

func readAccount(path string) (a account, err error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return a, err
	}
	if json.Unmarshal(text, &a) != nil || a.Type != "service_account" && a.Type != "authorized_user" {
		return a, errors.New(path + ": want JSON of the type service_account or authorized_user")
	}
	a.TokenURL = cmp.Or(a.TokenURL, tokenURL)
	return a, nil
}

// fromFile trades the key of a service account, or a user's refresh token, for a token.
func fromFile(path string) keys.Fetch {
	return func(ctx context.Context) (credentials.Value, error) {
		a, err := readAccount(path)
		if err != nil {
			return credentials.Value{}, err
		}
		link := &exchange{next: object.Client(netip.Addr{}).Transport}
		ctx = context.WithValue(ctx, oauth2.HTTPClient, &http.Client{Transport: link, Timeout: 20 * time.Second})
		source := (&jwt.Config{Email: a.Email, PrivateKey: []byte(a.Key), PrivateKeyID: a.KeyID, Scopes: []string{scope}, TokenURL: a.TokenURL}).TokenSource(ctx)
		if a.Type == "authorized_user" {
			user := oauth2.Config{ClientID: a.ClientID, ClientSecret: a.ClientSecret, Endpoint: oauth2.Endpoint{TokenURL: a.TokenURL, AuthStyle: oauth2.AuthStyleInParams}}
			source = user.TokenSource(ctx, &oauth2.Token{RefreshToken: a.RefreshToken})
		}
		token, err := source.Token()
		if err != nil {
			return credentials.Value{}, fmt.Errorf("%s: %w", path, cmp.Or(link.failure, err))
		}
		return credentials.Value{SessionToken: token.AccessToken, Expiration: token.Expiry}, nil
	}
}

// exchange sends the one request for a token, and keeps its failure. The library keeps only the text, which does not say whether it may pass.
type exchange struct {
	next    http.RoundTripper
	failure error
}

// RoundTrip implements http.RoundTripper.
func (e *exchange) RoundTrip(r *http.Request) (*http.Response, error) {
	r = r.Clone(r.Context())
	r.Close = true
	answer, err := e.next.RoundTrip(r)
	if err == nil && answer.StatusCode != http.StatusOK {
		answer.Body.Close()
		answer, err = nil, keys.Refusal(answer.StatusCode)
	}
	e.failure = err
	return answer, err
}

// fromInstance gives the tokens of the service account that an instance or a pod has.
func fromInstance(host string, log *slog.Logger) (*credentials.Credentials, error) {
	u, allow, err := keys.ParseURL("GCE_METADATA_HOST", "http://"+host+"/computeMetadata/v1/instance/service-accounts/default/token")
	if err != nil {
		return nil, err
	}
	client := keys.Strict{Client: keys.Local(10*time.Second, append(allow, netip.MustParsePrefix(metadata+"/32"))...)}
	had := false
	return keys.Renewed(func(ctx context.Context) (v credentials.Value, err error) {
		r, err := http.NewRequestWithContext(ctx, http.MethodGet, u.String(), nil)
		if err != nil {
			return v, err
		}
		r.Header.Set("Metadata-Flavor", "Google")
		answer, err := client.Do(r)
		if !had && errors.Is(err, keys.Refusal(http.StatusNotFound)) {
			return v, nil // no service account: public buckets can be read
		} else if err != nil {
			return v, fmt.Errorf("metadata service: %w", err)
		}
		defer answer.Body.Close()
		var token oauth2.Token
		if json.NewDecoder(io.LimitReader(answer.Body, 1<<20)).Decode(&token) != nil || token.AccessToken == "" {
			return v, errors.New("metadata service: the answer has no token")
		}
		had = true
		return credentials.Value{SessionToken: token.AccessToken, Expiration: time.Now().Add(time.Duration(token.ExpiresIn) * time.Second)}, nil
	}, log), nil
}

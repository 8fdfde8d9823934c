// Package gs is the under file system of a bucket of Google's Cloud Storage: gs://bucket/prefix, or gcs://. It speaks the XML API, which is S3's
// protocol without conditions by ETag on writes, without copies of ranges, and with a request for each removal. What buckets have in common is in
// package object.
//
// A request has S3's headers or Google's, never both. With an HMAC key it has S3's, and so no condition. Otherwise it has Google's, and a write in
// one request can say that the name must be free.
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
	"slices"
	"strings"
	"time"

	"goosefs/ufs/object"
	"goosefs/ufs/object/keys"
	"goosefs/ufs/options"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"golang.org/x/oauth2"
	"golang.org/x/oauth2/jwt"
)

// google is the endpoint where none is named.
const google = "storage.googleapis.com"

// New mounts a prefix of a bucket by its URI. It does not connect.
func New(uri string, given map[string]string, log *slog.Logger) (*object.UFS, error) {
	opt, err := configure(uri, given, keys.CloudOf(os.DirFS("/sys")), log)
	if err != nil {
		return nil, object.Refused(opt.URI, err)
	}
	return object.New(opt)
}

// configure reads the URI and the options of a mount. cloud is the host's.
func configure(uri string, given map[string]string, cloud keys.Cloud, log *slog.Logger) (opt object.Options, err error) {
	opt = object.ProfileNamed("google").Apply(object.Options{Region: "auto", Lookup: minio.BucketLookupPath, RFC3339Times: true, Logger: log})
	if opt.URI, opt.Bucket, opt.Prefix, err = object.ParseURI(uri); err != nil {
		return opt, err
	}
	v, _, err := Options().Read(given)
	if err != nil {
		return opt, err
	}
	if opt.Endpoint, opt.Plain, err = keys.ProfileEndpoint(endpoint, v.Or(endpoint, google)); err != nil {
		return opt, err
	}
	if err := transfers().Read(&opt, v); err != nil {
		return opt, err
	}
	opt.Storage = v[storageClass]
	switch {
	case (v[hmacID] == "") != (v[hmacSecret] == ""):
		return opt, errors.New("options " + hmacID + " and " + hmacSecret + " go together: one is missing")
	case v[hmacID] != "" && (v[keyFile] != "" || v[authType] != ""):
		return opt, errors.New("option " + hmacID + " does not go with " + keyFile + " or " + authType + ": remove one")
	case v[hmacID] != "":
		opt.Credentials, opt.Dialect = credentials.NewStaticV4(v[hmacID], v[hmacSecret], ""), dialect{hmac: true}
		return opt, nil
	}
	tokens, err := tokensOf(v, !opt.Plain && ofGoogle(opt.Endpoint), cloud, log)
	opt.Dialect, opt.Forbids, opt.NoKeys = dialect{tokens: tokens}, true, remedy
	return opt, err
}

// Google's class ARCHIVE can be read at once, unlike the classes of that name elsewhere. So package object knows it as online.
const (
	classHeader = "X-Amz-Storage-Class"
	online      = "ONLINE_ARCHIVE"
)

// dialect implements [object.Dialect].
type dialect struct {
	hmac   bool                     // requests are signed as S3's
	tokens *credentials.Credentials // of OAuth, as the SessionToken; nil: none
}

// Request implements [object.Dialect].
func (d dialect) Request(r *http.Request) error {
	if r.Header.Get(classHeader) == online {
		r.Header.Set(classHeader, "ARCHIVE")
	}
	if d.hmac {
		return nil
	}
	if r.Header.Get(object.Forbid) != "" && r.Method == http.MethodPut { // an upload in parts takes no condition
		r.Header.Set("X-Goog-If-Generation-Match", "0")
	}
	r.Header.Del(object.Forbid)
	keys.RenameOptions(r.Header, "X-Amz-", "X-Goog-")
	token, err := d.tokens.GetWithContext(nil)
	if token.SessionToken != "" {
		r.Header.Set("Authorization", "Bearer "+token.SessionToken)
	}
	return err
}

// Answer implements [object.Dialect].
func (d dialect) Answer(answer *http.Response) {
	h := answer.Header
	keys.RenameOptions(h, "X-Goog-Meta-", "X-Amz-Meta-")
	keys.RenameOptions(h, "X-Goog-Storage-Class", classHeader)
	if h.Get(classHeader) == "ARCHIVE" {
		h.Set(classHeader, online)
	}
	keys.RenameOptions(h, "X-Guploader-Uploadid", "X-Amz-Request-Id")
	if answer.StatusCode == http.StatusUnauthorized && d.tokens != nil {
		d.tokens.Expire()
	}
}

// The options that are read, by the first of their names.
const (
	endpoint     = "fs.gs.storage.root.url"
	authType     = "fs.gs.auth.type"
	keyFile      = "fs.gs.auth.service.account.json.keyfile"
	hmacID       = "fs.gcs.accessKeyId"
	hmacSecret   = "fs.gcs.secretAccessKey"
	storageClass = "goosefs.underfs.gs.storage.class"
)

func transfers() keys.OptionNames {
	return keys.OptionNames{
		PartSize: "goosefs.underfs.gs.upload.part.size", Uploads: "goosefs.underfs.gs.upload.threads",
		CleanAge: "goosefs.underfs.gs.intermediate.upload.clean.age", Connections: "goosefs.underfs.gs.connections.max",
	}
}

// Options are all the options of a mount of Google's Cloud Storage, as the users of Hadoop and Alluxio write them.
func Options() options.Table {
	return slices.Concat(options.Table{
		{Name: endpoint, Default: google, Meaning: "host[:port] or URL of the store, without the bucket"},
		{Name: keyFile, Aliases: []string{"google.cloud.auth.service.account.json.keyfile", "fs.gcs.credential.path"},
			Default: "$GOOGLE_APPLICATION_CREDENTIALS, or gcloud's application default credentials", Meaning: "JSON file of a service account or a user, read again when it changes"},
		{Name: hmacID, Secret: true, Meaning: "HMAC key, instead of that file"},
		{Name: hmacSecret, Secret: true, Meaning: "its secret"},
		{Name: authType, Aliases: []string{"google.cloud.auth.type"}, Default: "APPLICATION_DEFAULT", Meaning: "or SERVICE_ACCOUNT_JSON_KEYFILE, COMPUTE_ENGINE or UNAUTHENTICATED, to look nowhere else"},
		{Name: storageClass, Meaning: "storage class of new files"},
	}, transfers().Options(), options.Table{
		{Name: "fs.gs.auth.service.account.enable", Aliases: []string{"google.cloud.auth.service.account.enable"}, Refused: true, Harmless: []string{"true"}, Meaning: "see " + authType},
		options.Rest("goosefs.underfs.gs.", "alluxio.underfs.gcs.", "fs.gs.", "fs.gcs.", "google.cloud."),
	})
}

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

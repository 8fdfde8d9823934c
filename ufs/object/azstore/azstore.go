// Package azstore implements [store.Store] for a container of Azure Blob Storage, over azblob. It uses only the blob endpoint, which
// accounts with a hierarchical namespace have too.
//
// It translates what differs from a bucket of S3:
//
//   - The marker of a directory, the key "d/", is the folder blob "d": folders.go, and list.go for its place in a listing.
//   - Names of metadata must be identifiers, and keep their case: metadata.go, spelling.go.
//   - There are no uploads, only blocks that are staged for a name: blocks.go. Some names take none: aside.go.
//   - A copy may end after its response: copy.go.
//   - Listings show metadata, which saves HEADs: listed.go.
//
// So a call may take several requests. It never repeats a failed one.
package azstore

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"goosefs/ufs"
	"goosefs/ufs/object/store"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore"
	"github.com/Azure/azure-sdk-for-go/sdk/azcore/policy"
	"github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/blockblob"
	"github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/container"
)

// apiVersion has all that is used here. The library's own is often newer than what a region or an emulator accepts.
const apiVersion = "2023-11-03"

// Config describes a container. It implements [store.Backend]. At most one of Key, SAS and Tokens is set.
type Config struct {
	Service   string // URL of the account's blob service, without a slash at its end
	Container string
	Prefix    string // of the keys that the credentials may list

	Key    *container.SharedKeyCredential
	SAS    url.Values
	Tokens Tokens
	NoKeys string // what to do if the service refuses a request without credentials
}

// Tokens are OAuth tokens. They are safe for concurrent use.
type Tokens interface {
	// Token returns a valid token, or "" if requests are to be anonymous.
	Token() (string, error)
	// Expire has the next call of Token fetch a new one.
	Expire()
}

// Store is one container.
type Store struct {
	cfg       Config
	container *container.Client
	listed    listedBlobs
	idLength  atomic.Pointer[foreignLength]

	asideUploads hints // by their nonces
	lakeFiles    hints // the keys whose next upload begins aside
}

var (
	_ store.Store          = (*Store)(nil)
	_ store.Tagger         = (*Store)(nil)
	_ store.KeyChecker     = (*Store)(nil)
	_ store.MetadataLister = (*Store)(nil)
	_ store.ObstacleLister = (*Store)(nil)
	_ store.VersionRemover = (*Store)(nil)
)

// Open implements [store.Backend].
func (cfg Config) Open(transport http.RoundTripper) (store.Store, error) {
	options := &container.ClientOptions{ClientOptions: azcore.ClientOptions{
		Transport:       authorizing{cfg, transport},
		Retry:           policy.RetryOptions{MaxRetries: -1},
		Telemetry:       policy.TelemetryOptions{ApplicationID: "goosefs"},
		PerCallPolicies: []policy.Policy{pinnedVersion{}},
	}}
	s, at := &Store{cfg: cfg}, cfg.Service+"/"+url.PathEscape(cfg.Container)
	s.listed.forgotten = time.Now()
	var err error
	if cfg.Key != nil {
		s.container, err = container.NewClientWithSharedKeyCredential(at, cfg.Key, options)
	} else {
		s.container, err = container.NewClientWithNoCredential(at, options)
	}
	return s, err
}

// IsSlow implements [store.Backend].
func (Config) IsSlow(r *http.Request) bool {
	return r.Method == http.MethodPut && (len(copySource(r.Header)) > 0 || r.URL.Query().Get("comp") == "blocklist")
}

const mostSegments = 254

// CheckKey implements [store.KeyChecker].
func (s *Store) CheckKey(key string) error {
	name := strings.TrimSuffix(key, "/")
	if strings.Contains(name, `\`) || strings.HasSuffix(name, ".") {
		return &ufs.Reason{Errno: syscall.EINVAL, Text: "Azure changes names that have a backslash or end in a dot: choose another name"}
	}
	if strings.Count(name, "/") >= mostSegments {
		return &ufs.Reason{Errno: syscall.ENAMETOOLONG, Text: fmt.Sprintf("Azure takes paths of up to %d names: choose a shorter path", mostSegments)}
	}
	return nil
}

// blob returns the client of a version of a blob, or with an empty id of the current one.
func (s *Store) blob(name, versionID string) *blockblob.Client {
	client := s.container.NewBlockBlobClient(name)
	if versionID == "" {
		return client
	}
	client, err := client.WithVersionID(versionID)
	if err != nil {
		panic(fmt.Sprintf("the library cannot parse a URL that it has made: %v", err))
	}
	return client
}

// capture returns a context for one request, and a function that returns its response afterwards.
func capture(ctx context.Context) (context.Context, func() *http.Response) {
	var response *http.Response
	return policy.WithCaptureResponse(ctx, &response), func() *http.Response { return response }
}

type pinnedVersion struct{}

// Do implements [policy.Policy]. The library does not canonicalize the names of its headers.
func (pinnedVersion) Do(r *policy.Request) (*http.Response, error) {
	r.Raw().Header["x-ms-version"] = []string{apiVersion}
	return r.Next()
}

// value returns what p points to, or the zero value.
func value[T any](p *T) (v T) {
	if p != nil {
		v = *p
	}
	return v
}

// optional returns a pointer to v, or nil for the zero value.
func optional[T comparable](v T) *T {
	if v == *new(T) {
		return nil
	}
	return &v
}

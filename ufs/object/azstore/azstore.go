// Package azstore implements [store.Store] for a container of Azure Blob Storage, over azblob. It uses only the blob endpoint, which
// accounts with a hierarchical namespace have too.
//
// It translates what differs from a bucket of S3:
//
//   - The marker of a directory, the key "d/", is the folder blob "d": write.go, and list.go for its place in a listing.
//   - Names of metadata must be identifiers, and keep their case: metadata.go.
//   - There are no uploads, only blocks that are staged for a name, and some names take none: blocks.go.
//   - A copy may end after its response: write.go.
//   - Listings show metadata, which saves HEADs: list.go.
//
// So a call may take several requests. It never repeats a failed one.
package azstore

import (
	"cmp"
	"context"
	"encoding/xml"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"net/url"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"goosefs/internal/secrets"
	"goosefs/ufs"
	"goosefs/ufs/link"
	"goosefs/ufs/object/store"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore"
	"github.com/Azure/azure-sdk-for-go/sdk/azcore/policy"
	"github.com/Azure/azure-sdk-for-go/sdk/azcore/runtime"
	"github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/blockblob"
	"github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/container"
	"github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/sas"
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

// copySource returns the values of that header, which the library does not canonicalize.
func copySource(header map[string][]string) []string { return header["x-ms-copy-source"] }

// authorizing adds a SAS or a token to requests. It is below the library, so none of the library's errors or logs can show them. It
// follows no redirect.
type authorizing struct {
	cfg  Config
	next http.RoundTripper
}

// Do implements policy.Transporter.
func (t authorizing) Do(original *http.Request) (*http.Response, error) {
	r, token := original.Clone(original.Context()), ""
	source := copySource(r.Header)
	switch {
	case t.cfg.SAS != nil:
		if r.URL.RawQuery = joinQueries(r.URL.RawQuery, encodeSAS(t.cfg.SAS)); len(source) > 0 {
			source[0] = withQuery(source[0], encodeSAS(t.cfg.SAS))
		}
	case t.cfg.Tokens != nil:
		var err error
		if token, err = t.cfg.Tokens.Token(); err != nil {
			return nil, err
		}
	}
	if token != "" {
		if r.Header.Set("Authorization", "Bearer "+token); len(source) > 0 && r.URL.Query().Get("comp") == "block" {
			r.Header.Set("X-Ms-Copy-Source-Authorization", "Bearer "+token)
		}
	}
	response, err := t.next.RoundTrip(r)
	if err != nil {
		return nil, err
	}
	response.Request = original
	switch anonymous := t.cfg.Key == nil && t.cfg.SAS == nil && token == ""; {
	case anonymous && refusesAnonymous(response):
		response.Body.Close()
		if t.cfg.Tokens != nil {
			t.cfg.Tokens.Expire()
		}
		return nil, &ufs.Reason{Errno: syscall.EACCES, Text: "no credentials were found, and Azure refuses the request without: " + t.cfg.NoKeys}
	case token != "" && response.StatusCode == http.StatusUnauthorized:
		t.cfg.Tokens.Expire()
	}
	return response, nil
}

// refusesAnonymous reports whether a response means that the request needs credentials. Azure hides private containers behind a 404.
func refusesAnonymous(r *http.Response) bool {
	code := r.Header.Get("X-Ms-Error-Code")
	return r.StatusCode == http.StatusUnauthorized || r.StatusCode == http.StatusForbidden || code == "ResourceNotFound" || code == "PublicAccessNotPermitted"
}

// readableURL returns the URL by which the service may read a blob for Put Block From URL. That request's own signature by the account's key does
// not cover its source. [authorizing] adds the other kinds of credentials.
func (s *Store) readableURL(name, versionID string) (string, error) {
	at := s.blob(name, versionID).URL()
	if s.cfg.Key == nil {
		return at, nil
	}
	grant, err := sas.BlobSignatureValues{
		Version: apiVersion, ContainerName: s.cfg.Container, BlobName: name, BlobVersion: versionID, Permissions: "r", ExpiryTime: time.Now().UTC().Add(time.Hour),
	}.SignWithSharedKey(s.cfg.Key)
	return withQuery(at, grant.Encode()), err
}

func encodeSAS(values url.Values) string { return strings.ReplaceAll(values.Encode(), "+", "%20") }

func withQuery(at, query string) string {
	path, own, _ := strings.Cut(at, "?")
	return path + "?" + joinQueries(own, query)
}

func joinQueries(a, b string) string { return strings.TrimPrefix(a+"&"+b, "&") }

// requestOf names a request, with the permissions that Microsoft documents for it.
func requestOf(r *http.Request) store.RightsRequest {
	request := func(name string, needs ...store.Right) store.RightsRequest {
		if _, tagged := map[string][]string(r.Header)["x-ms-tags"]; tagged { // the library does not canonicalize its names
			name, needs = name+" with tags", append(needs, store.RightWriteTags)
		}
		return store.RightsRequest{Name: name, Needs: needs}
	}
	query, copies := r.URL.Query(), len(copySource(r.Header)) > 0
	switch r.Method + " " + query.Get("comp") {
	case "GET list":
		return request("List Blobs", store.RightList)
	case "GET tags":
		return request("Get Blob Tags", store.RightReadTags)
	case "GET blocklist":
		return request("Get Block List", store.RightRead)
	case "GET ":
		return request("Get Blob", store.RightRead)
	case "HEAD ":
		return request("Get Blob Properties", store.RightRead)
	case "PUT tags":
		return request("Set Blob Tags", store.RightWriteTags)
	case "PUT metadata":
		return request("Set Blob Metadata", store.RightWrite)
	case "PUT properties":
		return request("Set Blob Properties", store.RightWrite)
	case "PUT blocklist":
		return request("Put Block List", store.RightWrite)
	case "PUT block":
		if copies {
			return request("Put Block From URL", store.RightRead, store.RightWrite)
		}
		return request("Put Block", store.RightWrite)
	case "PUT ":
		if copies {
			return request("Copy Blob", store.RightRead, store.RightWrite)
		}
		return request("Put Blob", store.RightWrite)
	case "DELETE ":
		if query.Has("versionid") {
			return request("Delete Blob of a version", store.RightDeleteVersions)
		}
		return request("Delete Blob", store.RightDelete)
	}
	return store.RightsRequest{}
}

// classify turns the library's error into a [store.Error].
func (s *Store) classify(err error) error {
	if err == nil || errors.As(err, new(*fs.PathError)) || errors.As(err, new(*store.Error)) {
		return err
	}
	refusal, answered := errors.AsType[*azcore.ResponseError](err)
	if !answered {
		e := &store.Error{Err: err}
		if !errors.As(err, &e.Reason) {
			e.Reason = store.Unanswered(err)
		}
		return e
	}
	header := refusal.RawResponse.Header
	e := &store.Error{Status: refusal.StatusCode, Code: refusal.ErrorCode, Err: errors.New(refusal.RawResponse.Status)}
	e.Reason = &ufs.Reason{Errno: syscall.EIO, Text: strings.TrimSpace(fmt.Sprintf("Azure answered %d %s", e.Status, e.Code))}
	if message := messageOf(refusal.RawResponse); message != "" {
		e.Reason.Text += ": " + message
	}
	s.judge(e, header.Get("X-Ms-Request-Id") == "")
	if r := e.Reason; e.Status == http.StatusForbidden && r.Errno == syscall.EACCES && !r.Source && e.Code != "AuthorizationFailure" { // that is the firewall
		e.Denied = requestOf(refusal.RawResponse.Request)
	}
	if e.Reason.Temporary {
		e.Reason.RetryAfter = link.RetryAfter(header, time.Now())
	}
	return e
}

// messageOf returns the first line of a refusal's message. The others name the request and the time.
func messageOf(r *http.Response) string {
	var refusal struct{ Message string }
	if body, err := runtime.Payload(r); err != nil || xml.Unmarshal(body, &refusal) != nil {
		return ""
	}
	line, _, _ := strings.Cut(refusal.Message, "\n")
	return secrets.MaskSignatures(strings.TrimSuffix(strings.TrimSpace(line), "."))
}

// judge is the table from Azure's refusals to errnos. foreign says that something in between has sent the response.
func (s *Store) judge(e *store.Error, foreign bool) {
	switch r := e.Reason; e.Code {
	case "BlobNotFound", "PathNotFound":
		r.Errno = syscall.ENOENT
	case "ContainerNotFound", "FilesystemNotFound":
		r.Text, r.Source, r.Final = "there is no container "+s.cfg.Container+" at "+s.cfg.Service, true, true
	case "ConditionNotMet", "TargetConditionNotMet", "SourceConditionNotMet", "BlobAlreadyExists", "PathAlreadyExists":
		r.Errno, r.Text = syscall.ESTALE, "the object changed"
	case "AuthenticationFailed", "AccountIsDisabled", "KeyBasedAuthenticationNotPermitted":
		r.Errno, r.Source = syscall.EACCES, true
		if s.cfg.SAS != nil {
			r.Text += "; the SAS is not for this container, or has expired (its end: " + cmp.Or(s.cfg.SAS.Get("se"), "that of its policy") + ")"
		}
	case "InvalidAuthenticationInfo": // the token is fetched anew
		r.Errno, r.Source, r.Temporary = syscall.EACCES, true, s.cfg.Tokens != nil && e.Status == http.StatusUnauthorized
	case "AuthorizationPermissionMismatch":
		if r.Errno = syscall.EACCES; s.cfg.Tokens != nil {
			r.Text += "; the plain role Owner gives no access to data"
		}
	case "BlobArchived", "BlobBeingRehydrated":
		r.Errno, r.Text = syscall.EACCES, store.Archived
	case "LeaseIdMissing", "SnapshotsPresent", "BlobImmutableDueToPolicy", "BlobImmutableDueToLegalHold":
		r.Errno = syscall.EPERM
	case "PathConflict":
		r.Errno = syscall.ENOTDIR
	case "DirectoryIsNotEmpty", "DirectoryNotEmpty":
		r.Errno = syscall.ENOTEMPTY
	case "InvalidBlockList":
		e.Kind, r.Final = store.PartsRefused, true
	case "RequestBodyTooLarge", "BlockListTooLong":
		r.Errno = syscall.EFBIG
	case "APINotImplemented", "NotImplemented", "FeatureNotYetSupportedForHierarchicalNamespaceAccounts", "FeatureNotSupportedForAccount":
		r.Errno, e.Status = syscall.EOPNOTSUPP, http.StatusNotImplemented
	case "OperationTimedOut":
		r.Errno, r.Temporary = syscall.ETIMEDOUT, true
	case "Md5Mismatch", "PendingCopyOperation":
		r.Temporary = true
	case "CannotVerifyCopySource": // with the status that the source gave
		if store.JudgeStatus(r, e.Status); e.Status == http.StatusNotFound {
			r.Errno = syscall.ENOENT
		}
		r.Final = r.Errno == syscall.EIO && store.IsFinal(e.Status)
	default:
		store.JudgeStatus(r, e.Status)
		r.Final = r.Errno == syscall.EIO && !foreign && store.IsFinal(e.Status)
	}
}

// failure is an error that no response has stated.
func failure(errno syscall.Errno, text string) error {
	reason := &ufs.Reason{Errno: errno, Text: text, Temporary: errno == syscall.EAGAIN}
	return &store.Error{Reason: reason, Err: errno}
}

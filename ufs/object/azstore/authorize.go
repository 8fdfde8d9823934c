package azstore

import (
	"net/http"
	"net/url"
	"strings"
	"syscall"
	"time"

	"goosefs/ufs"

	"github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/sas"
)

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

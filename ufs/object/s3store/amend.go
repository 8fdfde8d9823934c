package s3store

import (
	"maps"
	"net/http"
	"strings"
	"sync/atomic"
	"syscall"

	"goosefs/ufs"

	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/minio/minio-go/v7/pkg/s3utils"
	"github.com/minio/minio-go/v7/pkg/signer"
)

// amending completes the library's requests, translates them and their responses, and fills in the [call].
type amending struct {
	next http.RoundTripper
	keys *credentials.Credentials // to sign a request anew; nil: requests are not signed
	pays bool                     // the requester pays

	base, noKeys string // as in Config
	dialect      Dialect
	versions     versionNames

	ceph atomic.Bool // a response has had a request id of Ceph's form. Its gateway does not name itself
}

// RoundTrip implements http.RoundTripper.
func (t *amending) RoundTrip(r *http.Request) (*http.Response, error) {
	c := callOf(r)
	r = new(*r) // the caller may send its own again
	if err := t.amend(r, c); err != nil {
		return nil, err
	}
	answer, err := t.next.RoundTrip(r)
	if err != nil {
		return nil, err
	}
	t.versions.translateAnswer(answer.Header)
	if strings.HasPrefix(answer.Header.Get("X-Amz-Request-Id"), "tx0") {
		t.ceph.Store(true)
	}
	if t.dialect != nil {
		t.dialect.Answer(answer)
	}
	if err := t.lacksKeys(r, answer.StatusCode); err != nil {
		answer.Body.Close()
		return nil, err
	}
	c.record(r, answer)
	if _, err := http.ParseTime(answer.Header.Get("Expires")); err != nil {
		answer.Header.Del("Expires") // such as "0", for which the library would refuse the whole answer
	}
	switch {
	case answer.StatusCode != http.StatusOK:
	case c.keepsBody && r.URL.Query().Has("lifecycle"):
		err = c.takeBody(answer, largestPage, "<LifecycleConfiguration/>")
	case c.subresource != "" && r.URL.Query().Has(c.subresource):
		err = c.takeBody(answer, largestSubresource, "<Tagging><TagSet/></Tagging>")
	}
	if err != nil {
		return nil, err
	}
	if c.batch != nil && r.Method == http.MethodPost && answer.StatusCode == http.StatusOK {
		if err := c.batch.read(answer); err != nil {
			return nil, err
		}
	}
	return answer, nil
}

// lacksKeys is the error of a request that had no keys and needed some. A refusal to tell the bucket's region is none: the library reads the region from it.
func (t *amending) lacksKeys(r *http.Request, status int) error {
	refused := status == http.StatusForbidden || status == http.StatusUnauthorized
	if !refused || t.noKeys == "" || r.Header.Get("Authorization") != "" || r.URL.Query().Has("location") {
		return nil
	}
	if t.keys != nil {
		t.keys.Expire() // the next request looks for keys again
	}
	return &ufs.Reason{Errno: syscall.EACCES, Text: "no keys were found, and the store refuses the request without: " + t.noKeys}
}

// amend adds to a request what the library has no option for, and signs it anew.
func (t *amending) amend(r *http.Request, c *call) error {
	extended := len(c.extra) > 0 && r.Method != http.MethodGet // the library may ask for the region first
	batched := c.batch != nil && len(c.batch.etags) > 0 && r.Method == http.MethodPost
	redirected := c.subresource == "acl" && r.URL.Query().Has("tagging")
	if !extended && !batched && !redirected && !t.pays && t.dialect == nil && !t.versions.generations && t.base == "" {
		return nil
	}
	r.Header = r.Header.Clone()
	if t.base != "" { // the library takes no endpoint with a path
		r.URL = new(*r.URL)
		r.URL.Path = "/" + t.base + r.URL.Path
		r.URL.RawPath = s3utils.EncodePath(r.URL.Path)
	}
	if extended {
		maps.Copy(r.Header, c.extra)
	}
	if redirected {
		r.URL = new(*r.URL)
		r.URL.RawQuery = strings.Replace(r.URL.RawQuery, "tagging=", "acl=", 1)
	}
	if batched {
		if err := c.batch.write(r); err != nil {
			return err
		}
	}
	t.versions.translateRequest(r)
	if t.dialect != nil {
		if err := t.dialect.Request(r); err != nil {
			return err
		}
	}
	_, scope, found := strings.Cut(r.Header.Get("Authorization"), "Credential=")
	parts := strings.Split(scope, "/")
	if !found || len(parts) < 3 || t.keys == nil {
		return nil // not signed
	}
	keys, err := t.keys.GetWithContext(&credentials.CredContext{Client: &http.Client{Transport: t.next}, Context: r.Context()})
	if err != nil {
		return err
	}
	r.Header.Del("Authorization")
	if t.pays {
		r.Header.Set("X-Amz-Request-Payer", "requester")
	}
	r.Header = signer.SignV4(*r, keys.AccessKeyID, keys.SecretAccessKey, keys.SessionToken, parts[2]).Header
	return nil
}

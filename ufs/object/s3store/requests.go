package s3store

import (
	"maps"
	"net/http"
	"strings"
	"sync/atomic"
	"syscall"

	"goosefs/ufs"
	"goosefs/ufs/object/store"

	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/minio/minio-go/v7/pkg/s3utils"
	"github.com/minio/minio-go/v7/pkg/signer"
)

// IsListing reports whether a request asks for a page of keys, versions or uploads.
func IsListing(r *http.Request) bool {
	return r.Method == http.MethodGet && r.URL.Query().Has("prefix")
}

// IsSlow implements store.Backend: the store copies or joins many bytes.
func (Config) IsSlow(r *http.Request) bool {
	return r.Method == http.MethodPost || r.Header.Get("X-Amz-Copy-Source") != ""
}

// requestOf names a request, with the rights that Amazon documents for it.
func requestOf(r *http.Request) store.RightsRequest {
	switch r.Method {
	case http.MethodGet, http.MethodHead:
		return readOf(r)
	case http.MethodPut, http.MethodPost:
		return writeOf(r)
	}
	switch query := r.URL.Query(); {
	case query.Has("uploadId"):
		return request("AbortMultipartUpload", store.RightAbortUploads)
	case query.Has("tagging"):
		return request("DeleteObjectTagging", store.RightDeleteTags)
	case query.Has("versionId"):
		return request("DeleteObject of a version", store.RightDeleteVersions)
	}
	return request("DeleteObject", store.RightDelete)
}

func request(name string, needs ...store.Right) store.RightsRequest {
	return store.RightsRequest{Name: name, Needs: needs}
}

func readOf(r *http.Request) store.RightsRequest {
	name, query := "GetObject", r.URL.Query()
	if r.Method == http.MethodHead {
		name = "HeadObject"
	}
	switch ofVersion := query.Has("versionId") || query.Has("generation"); {
	case query.Has("location"), query.Has("uploadId"): // goosefs works without them
		return store.RightsRequest{}
	case query.Has("versioning"):
		return request("GetBucketVersioning", store.RightReadVersioning)
	case query.Has("lifecycle"):
		return request("GetBucketLifecycleConfiguration", store.RightReadRules)
	case query.Has("versions"):
		return request("ListObjectVersions", store.RightListVersions)
	case query.Has("uploads"):
		return request("ListMultipartUploads", store.RightListUploads)
	case IsListing(r):
		return request("ListObjects", store.RightList)
	case query.Has("tagging") && ofVersion:
		return request("GetObjectTagging of a version", store.RightReadVersionTags)
	case query.Has("tagging"):
		return request("GetObjectTagging", store.RightReadTags)
	case query.Has("acl") && ofVersion:
		return request("GetObjectAcl of a version", store.RightReadVersionACL)
	case query.Has("acl"):
		return request("GetObjectAcl", store.RightReadACL)
	case ofVersion:
		return request(name+" of a version", store.RightReadVersions)
	}
	return request(name, store.RightRead)
}

func writeOf(r *http.Request) (made store.RightsRequest) {
	source, read, readTags := r.Header.Get("X-Amz-Copy-Source"), store.RightRead, store.RightReadTags
	if strings.Contains(source, "?versionId=") {
		read, readTags = store.RightReadVersions, store.RightReadVersionTags
	}
	switch query := r.URL.Query(); {
	case query.Has("tagging"):
		return request("PutObjectTagging", store.RightWriteTags)
	case query.Has("delete"):
		return request("DeleteObjects", store.RightDelete)
	case query.Has("partNumber") && source != "":
		return request("UploadPartCopy", read, store.RightWrite)
	case query.Has("partNumber"):
		return request("UploadPart", store.RightWrite)
	case query.Has("uploadId"):
		return request("CompleteMultipartUpload", store.RightWrite)
	case query.Has("uploads"):
		made = request("CreateMultipartUpload", store.RightWrite)
	case source == "":
		made = request("PutObject", store.RightWrite)
	default:
		if made = request("CopyObject", read, store.RightWrite); r.Header.Get(taggingDirective) == "" {
			made.Tagged = []store.Right{readTags, store.RightWriteTags}
		}
	}
	if setsACL(r.Header) {
		made.Needs = append(made.Needs, store.RightWriteACL)
	}
	if r.Header.Get(taggingHeader) != "" {
		made.Name, made.Needs = made.Name+" with tags", append(made.Needs, store.RightWriteTags)
	}
	return made
}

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

// versionNames translates between S3's names for versions and those of a store's profile.
type versionNames struct {
	header      string
	generations bool
}

// translateRequest changes a request before it is signed. Google takes its headers with S3's prefix, too.
func (n versionNames) translateRequest(r *http.Request) {
	if !n.generations {
		return
	}
	// Versions are listed in Google's own form, which is known to date deletions. Of the one that imitates S3's that is not confirmed.
	query, renamed := r.URL.Query(), false
	for name, theirs := range map[string]string{"versionId": "generation", "key-marker": "marker", "version-id-marker": "generation-marker"} {
		if value := query.Get(name); value != "" && !query.Has("uploads") {
			query.Del(name)
			query.Set(theirs, value)
			renamed = true
		}
	}
	if query.Has("versions") {
		query.Set("versions", "true")
		renamed = true
	}
	if renamed {
		r.URL = new(*r.URL)
		r.URL.RawQuery = s3utils.QueryEncode(query)
	}
	if source, id, found := strings.Cut(r.Header.Get("X-Amz-Copy-Source"), "?versionId="); found {
		r.Header.Set("X-Amz-Copy-Source", source)
		r.Header.Set("X-Amz-Copy-Source-Generation", id)
	}
}

func (n versionNames) translateAnswer(h http.Header) {
	if id := h.Get(n.header); id != "" && h.Get("X-Amz-Version-Id") == "" {
		h.Set("X-Amz-Version-Id", id)
	}
}

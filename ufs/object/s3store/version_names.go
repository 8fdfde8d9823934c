package s3store

import (
	"net/http"
	"strings"

	"github.com/minio/minio-go/v7/pkg/s3utils"
)

// versionNames translates between S3's names for versions and those of a store's [Profile].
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

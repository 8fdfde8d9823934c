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
	query := r.URL.Query()
	if query.Has("versions") {
		r.Header.Set("X-Amz-Interop-List-Objects-Format", "enabled")
	}
	if id := query.Get("versionId"); id != "" {
		query.Del("versionId")
		query.Set("generation", id)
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

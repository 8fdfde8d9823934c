package s3store

import "net/http"

// IsListing reports whether a request asks for a page of keys, versions or uploads.
func IsListing(r *http.Request) bool {
	return r.Method == http.MethodGet && r.URL.Query().Has("prefix")
}

// IsSlow implements store.Backend: the store copies or joins many bytes.
func (Config) IsSlow(r *http.Request) bool {
	return r.Method == http.MethodPost || r.Header.Get("X-Amz-Copy-Source") != ""
}

// creates tells the requests that make an object, or begin to.
func creates(r *http.Request) bool {
	query := r.URL.Query()
	return r.Method == http.MethodPut && !query.Has("uploadId") || r.Method == http.MethodPost && query.Has("uploads")
}

package s3store

import (
	"net/http"
	"strings"

	"goosefs/ufs/object/store"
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

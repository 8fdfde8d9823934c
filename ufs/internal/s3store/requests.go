package s3store

import (
	"net/http"
	"strings"

	"goosefs/ufs/internal/rights"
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
func requestOf(r *http.Request) rights.Request {
	switch r.Method {
	case http.MethodGet, http.MethodHead:
		return readOf(r)
	case http.MethodPut, http.MethodPost:
		return writeOf(r)
	}
	switch query := r.URL.Query(); {
	case query.Has("uploadId"):
		return request("AbortMultipartUpload", rights.AbortUploads)
	case query.Has("tagging"):
		return request("DeleteObjectTagging", rights.DeleteTags)
	case query.Has("versionId"):
		return request("DeleteObject of a version", rights.DeleteVersions)
	}
	return request("DeleteObject", rights.Delete)
}

func request(name string, needs ...rights.Right) rights.Request {
	return rights.Request{Name: name, Needs: needs}
}

func readOf(r *http.Request) rights.Request {
	name, query := "GetObject", r.URL.Query()
	if r.Method == http.MethodHead {
		name = "HeadObject"
	}
	switch ofVersion := query.Has("versionId") || query.Has("generation"); {
	case query.Has("location"), query.Has("uploadId"): // goosefs works without them
		return rights.Request{}
	case query.Has("versioning"):
		return request("GetBucketVersioning", rights.ReadVersioning)
	case query.Has("lifecycle"):
		return request("GetBucketLifecycleConfiguration", rights.ReadRules)
	case query.Has("versions"):
		return request("ListObjectVersions", rights.ListVersions)
	case query.Has("uploads"):
		return request("ListMultipartUploads", rights.ListUploads)
	case IsListing(r):
		return request("ListObjects", rights.List)
	case query.Has("tagging") && ofVersion:
		return request("GetObjectTagging of a version", rights.ReadVersionTags)
	case query.Has("tagging"):
		return request("GetObjectTagging", rights.ReadTags)
	case query.Has("acl") && ofVersion:
		return request("GetObjectAcl of a version", rights.ReadVersionACL)
	case query.Has("acl"):
		return request("GetObjectAcl", rights.ReadACL)
	case ofVersion:
		return request(name+" of a version", rights.ReadVersions)
	}
	return request(name, rights.Read)
}

func writeOf(r *http.Request) (made rights.Request) {
	source, read, readTags := r.Header.Get("X-Amz-Copy-Source"), rights.Read, rights.ReadTags
	if strings.Contains(source, "?versionId=") {
		read, readTags = rights.ReadVersions, rights.ReadVersionTags
	}
	switch query := r.URL.Query(); {
	case query.Has("tagging"):
		return request("PutObjectTagging", rights.WriteTags)
	case query.Has("delete"):
		return request("DeleteObjects", rights.Delete)
	case query.Has("partNumber") && source != "":
		return request("UploadPartCopy", read, rights.Write)
	case query.Has("partNumber"):
		return request("UploadPart", rights.Write)
	case query.Has("uploadId"):
		return request("CompleteMultipartUpload", rights.Write)
	case query.Has("uploads"):
		made = request("CreateMultipartUpload", rights.Write)
	case source == "":
		made = request("PutObject", rights.Write)
	default:
		if made = request("CopyObject", read, rights.Write); r.Header.Get(taggingDirective) == "" {
			made.Tagged = []rights.Right{readTags, rights.WriteTags}
		}
	}
	if setsACL(r.Header) {
		made.Needs = append(made.Needs, rights.WriteACL)
	}
	if r.Header.Get(taggingHeader) != "" {
		made.Name, made.Needs = made.Name+" with tags", append(made.Needs, rights.WriteTags)
	}
	return made
}

package proxy

import (
	"net/http"
	"net/url"
	"slices"
	"strings"

	"goosefs/roles/proxy/s3api"
)

// operation is a call of S3.
type operation struct {
	name       string
	run        func(*request) error
	parameters string // of the query that it knows, each between spaces
}

// route finds the operation of a request. One that has a parameter or a header which would mean something else is not implemented:
// taken for the plain operation, PUT ?acl would overwrite the object.
func route(method string, o object, query url.Values, h http.Header) (operation, error) {
	var op operation
	switch {
	case o.key != "":
		op = onObject(method, query, h.Get("X-Amz-Copy-Source") != "")
	case o.bucket != "":
		op = onBucket(method, query)
	case method == http.MethodGet:
		op = operation{"ListBuckets", (*request).listBuckets, "prefix max-buckets continuation-token bucket-region"}
	}
	for name := range query {
		if !strings.HasPrefix(strings.ToLower(name), "x-") && !slices.Contains(strings.Fields(op.parameters), name) {
			return op, s3api.NotImplemented.Errorf("%s with ?%.64s is not implemented.", method, name)
		}
	}
	if op.run == nil {
		return op, s3api.NotImplemented.Errorf("This %.16s request is not implemented.", method)
	}
	if query.Has("versionId") && query.Get("versionId") != nullVersion {
		return op, errVersion()
	}
	for name, values := range h {
		if unsupported(strings.ToLower(name), strings.Join(values, ",")) {
			return op, s3api.NotImplemented.Errorf("The header %s is not implemented, or not with this value.", strings.ToLower(name))
		}
	}
	return op, nil
}

// nullVersion is the only version of an object in a bucket without versioning.
const nullVersion = "null"

func errVersion() error {
	return s3api.InvalidArgument.Errorf("Invalid version id specified: objects have no versions but %s.", nullVersion)
}

func onBucket(method string, query url.Values) operation {
	const listing = "prefix delimiter encoding-type "
	switch get := method == http.MethodGet; {
	case get && query.Has("location"):
		return operation{"GetBucketLocation", (*request).getBucketLocation, "location"}
	case get && query.Has("uploads"):
		return operation{"ListMultipartUploads", (*request).listMultipartUploads, listing + "uploads max-uploads key-marker upload-id-marker"}
	case get && query.Has("versions"):
		return operation{"ListObjectVersions", (*request).listObjectVersions, listing + "versions max-keys key-marker version-id-marker"}
	case get && query.Get("list-type") == "2":
		return operation{"ListObjectsV2", (*request).listObjectsV2, listing + "list-type max-keys continuation-token start-after fetch-owner"}
	case get:
		return operation{"ListObjects", (*request).listObjects, listing + "max-keys marker"}
	case method == http.MethodHead:
		return operation{"HeadBucket", (*request).headBucket, ""}
	case method == http.MethodPut:
		return operation{"CreateBucket", (*request).createBucket, ""}
	case method == http.MethodDelete:
		return operation{"DeleteBucket", (*request).deleteBucket, ""}
	case method == http.MethodPost && query.Has("delete"):
		return operation{"DeleteObjects", (*request).deleteObjects, "delete"}
	}
	return operation{}
}

func onObject(method string, query url.Values, copies bool) operation {
	const reading = "versionId partNumber response-cache-control response-content-disposition response-content-encoding " +
		"response-content-language response-content-type response-expires"
	switch upload := query.Has("uploadId"); {
	case query.Has("tagging"):
		return onTags(method)
	case upload && method == http.MethodGet:
		return operation{"ListParts", (*request).listParts, "uploadId max-parts part-number-marker encoding-type"}
	case upload && method == http.MethodPut && copies:
		return operation{"UploadPartCopy", (*request).uploadPartCopy, "uploadId partNumber"}
	case upload && method == http.MethodPut:
		return operation{"UploadPart", (*request).uploadPart, "uploadId partNumber"}
	case upload && method == http.MethodPost:
		return operation{"CompleteMultipartUpload", (*request).completeMultipartUpload, "uploadId"}
	case upload && method == http.MethodDelete:
		return operation{"AbortMultipartUpload", (*request).abortMultipartUpload, "uploadId"}
	case method == http.MethodPost && query.Has("uploads"):
		return operation{"CreateMultipartUpload", (*request).createMultipartUpload, "uploads"}
	case method == http.MethodGet:
		return operation{"GetObject", (*request).getObject, reading}
	case method == http.MethodHead:
		return operation{"HeadObject", (*request).getObject, reading}
	case method == http.MethodPut && copies:
		return operation{"CopyObject", (*request).copyObject, ""}
	case method == http.MethodPut:
		return operation{"PutObject", (*request).putObject, ""}
	case method == http.MethodDelete:
		return operation{"DeleteObject", (*request).deleteObject, "versionId"}
	}
	return operation{}
}

func onTags(method string) operation {
	const parameters = "tagging versionId"
	switch method {
	case http.MethodGet:
		return operation{"GetObjectTagging", (*request).getObjectTagging, parameters}
	case http.MethodPut:
		return operation{"PutObjectTagging", (*request).putObjectTagging, parameters}
	case http.MethodDelete:
		return operation{"DeleteObjectTagging", (*request).deleteObjectTagging, parameters}
	}
	return operation{}
}

// unsupported says whether a header asks for something that a client must not believe it has got.
func unsupported(name, value string) bool {
	name, amazon := strings.CutPrefix(name, "x-amz-")
	switch {
	case !amazon || value == "":
		return false
	case name == "acl":
		return value != "private" && value != "bucket-owner-full-control"
	case name == "storage-class":
		return value != "STANDARD"
	case name == "bucket-object-lock-enabled":
		return !strings.EqualFold(value, "false")
	}
	return slices.ContainsFunc([]string{
		"grant-", "server-side-encryption", "copy-source-server-side-encryption", "object-lock-", "website-", "write-offset-", "if-match-",
	}, func(prefix string) bool { return strings.HasPrefix(name, prefix) })
}

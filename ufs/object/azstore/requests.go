package azstore

import (
	"net/http"

	"goosefs/ufs/object/store"
)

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

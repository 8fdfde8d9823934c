package azstore

import (
	"net/http"

	"goosefs/ufs/internal/rights"
)

// requestOf names a request, with the permissions that Microsoft documents for it.
func requestOf(r *http.Request) rights.Request {
	request := func(name string, needs ...rights.Right) rights.Request {
		if _, tagged := map[string][]string(r.Header)["x-ms-tags"]; tagged { // the library does not canonicalize its names
			name, needs = name+" with tags", append(needs, rights.WriteTags)
		}
		return rights.Request{Name: name, Needs: needs}
	}
	query, copies := r.URL.Query(), len(copySource(r.Header)) > 0
	switch r.Method + " " + query.Get("comp") {
	case "GET list":
		return request("List Blobs", rights.List)
	case "GET tags":
		return request("Get Blob Tags", rights.ReadTags)
	case "GET blocklist":
		return request("Get Block List", rights.Read)
	case "GET ":
		return request("Get Blob", rights.Read)
	case "HEAD ":
		return request("Get Blob Properties", rights.Read)
	case "PUT tags":
		return request("Set Blob Tags", rights.WriteTags)
	case "PUT metadata":
		return request("Set Blob Metadata", rights.Write)
	case "PUT properties":
		return request("Set Blob Properties", rights.Write)
	case "PUT blocklist":
		return request("Put Block List", rights.Write)
	case "PUT block":
		if copies {
			return request("Put Block From URL", rights.Read, rights.Write)
		}
		return request("Put Block", rights.Write)
	case "PUT ":
		if copies {
			return request("Copy Blob", rights.Read, rights.Write)
		}
		return request("Put Blob", rights.Write)
	case "DELETE ":
		if query.Has("versionid") {
			return request("Delete Blob of a version", rights.DeleteVersions)
		}
		return request("Delete Blob", rights.Delete)
	}
	return rights.Request{}
}

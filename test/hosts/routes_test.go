package hosts

import (
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// access is what a route of a cluster's web port gives to a caller without a login.
type access int

const (
	closed access = iota // an error, or the login page
	open                 // any answer, without a secret
	probe                // success, without a secret
)

// route is a pattern or an operation in the code, with a request for it.
type route struct {
	request string // the method, the path and the query
	access  access
	console bool // it is at the web ports of masters only
	copies  bool // it names an object to copy
}

func webRoutes(t *testing.T) map[string]route {
	listed := map[string]route{
		"GET /metrics": {access: probe}, "GET /metrics/prometheus": {access: probe}, "GET /metrics/prometheus/": {access: probe},
		"GET /healthz": {access: probe}, "GET /readyz": {access: probe},
		"POST /events": {},
		"/":            {request: "GET /", access: open},

		"/debug/pprof/": {}, "/debug/pprof/cmdline": {}, "/debug/pprof/profile": {}, "/debug/pprof/symbol": {}, "/debug/pprof/trace": {},

		"GET /login": {access: open}, "POST /logout": {access: open}, "GET /assets/{name}": {request: "GET /assets/", access: open},
		"POST /login": {},
		"page /":      {console: true}, "page /workers": {}, "page /files": {request: "GET /files?path=/private"}, "page /sources": {}, "page /jobs": {}, "page /configuration": {},
		"pattern": {request: "GET /no/page"}, // the variable by which the console registers its pages
	}
	found := inSource(t, "../..", `\.Handle(?:Func)?\("?([^",()]+)"?, `)
	found = slices.DeleteFunc(found, func(name string) bool { return name == "ctx" }) // of a log's handler
	for _, path := range inSource(t, "../../roles/console", `(?m)^\t\t\{"(/[^"]*)", "`) {
		found = append(found, "page "+path)
	}
	checkListed(t, listed, found)
	for name, r := range listed {
		if path := name[max(0, strings.Index(name, "/")):]; r.request == "" && strings.HasPrefix(name, "POST ") {
			r.request = name
		} else if r.request == "" {
			r.request = "GET " + path
		}
		listed[name] = r
	}
	return listed
}

// s3Routes are the operations of a proxy, which all need a key.
func s3Routes(t *testing.T) map[string]route {
	listed := map[string]route{
		"CopyObject": {request: "PUT /data/y", copies: true}, "UploadPartCopy": {request: "PUT /data/y?uploadId=1&partNumber=1", copies: true},
	}
	for name, request := range map[string]string{
		"ListBuckets": "GET /", "HeadBucket": "HEAD /data", "CreateBucket": "PUT /new", "DeleteBucket": "DELETE /data", "GetBucketLocation": "GET /data?location",
		"ListObjects": "GET /data", "ListObjectsV2": "GET /data?list-type=2", "ListObjectVersions": "GET /data?versions", "DeleteObjects": "POST /data?delete",
		"GetObject": "GET /data/x", "HeadObject": "HEAD /data/x", "PutObject": "PUT /data/x", "DeleteObject": "DELETE /data/x",
		"GetObjectTagging": "GET /data/x?tagging", "PutObjectTagging": "PUT /data/x?tagging", "DeleteObjectTagging": "DELETE /data/x?tagging",
		"CreateMultipartUpload": "POST /data/x?uploads", "UploadPart": "PUT /data/x?uploadId=1&partNumber=1", "ListParts": "GET /data/x?uploadId=1",
		"CompleteMultipartUpload": "POST /data/x?uploadId=1", "AbortMultipartUpload": "DELETE /data/x?uploadId=1", "ListMultipartUploads": "GET /data?uploads",
	} {
		listed[name] = route{request: request}
	}
	checkListed(t, listed, inSource(t, "../../roles/proxy", `\boperation\{"(\w+)"`))
	return listed
}

func checkListed(t *testing.T, listed map[string]route, found []string) {
	t.Helper()
	for _, name := range found {
		if _, has := listed[name]; !has {
			t.Errorf("the route %q is not listed: say in routes_test.go who may use it", name)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(listed)) {
		if !slices.Contains(found, name) {
			t.Errorf("routes_test.go lists %q, which the code does not have", name)
		}
	}
}

// inSource returns the group of each match of a pattern in the program's code below a folder.
func inSource(t *testing.T, dir, pattern string) (found []string) {
	t.Helper()
	re := regexp.MustCompile(pattern)
	err := filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case d.IsDir() && path != dir && (d.Name()[0] == '.' || strings.HasSuffix(d.Name(), "test") || slices.Contains([]string{"testdata", "tools", "bin", "dist"}, d.Name())):
			return fs.SkipDir
		case !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go"):
			return nil
		}
		code, err := os.ReadFile(path)
		for _, match := range re.FindAllSubmatch(code, -1) {
			found = append(found, string(match[1]))
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return found
}

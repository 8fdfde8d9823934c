package s3

import (
	"bytes"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"goosefs/test/s3test"
	"goosefs/test/standin"
	"goosefs/test/ufstest"
	"goosefs/ufs"
	"goosefs/ufs/object"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/tags"
)

// rightsInManual returns the actions of S3 in the rows of the manual's table that begin with some words.
func rightsInManual(t *testing.T, rows ...string) (actions []string) {
	page, err := os.ReadFile("../../docs/reference/buckets.md")
	noFault(t, err)
	_, table, _ := strings.Cut(string(page), "\n## Rights\n")
	table, _, _ = strings.Cut(table, "\n## ")
	for _, row := range rows {
		found := regexp.MustCompile("`s3:(\\w+)`").FindAllStringSubmatch(regexp.MustCompile(`(?m)^\| `+row+`.*`).FindString(table), -1)
		if len(found) == 0 {
			t.Fatalf("the manual lists no rights to %s", row)
		}
		for _, match := range found {
			actions = append(actions, match[1])
		}
	}
	return actions
}

func noFault(t testing.TB, errs ...error) {
	t.Helper()
	for _, err := range errs {
		if err != nil {
			t.Fatal(err)
		}
	}
}

// policy stands in front of a gateway, and allows requests as Amazon's table "Required permissions for Amazon S3 API operations" says.
type policy struct {
	g *s3test.Gateway

	mu      sync.Mutex
	allowed []string
	denied  map[string]bool
}

func startPolicy(t *testing.T, g *s3test.Gateway, allowed ...string) (p *policy, options map[string]string) {
	p = &policy{g: g, allowed: allowed, denied: map[string]bool{}}
	next := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: g.Endpoint})
	next.ErrorHandler = func(w http.ResponseWriter, _ *http.Request, _ error) { w.WriteHeader(http.StatusBadGateway) }
	front := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !p.allows(p.needs(r)) {
			w.Header().Set("X-Amz-Request-Id", "1")
			http.Error(w, "<Error><Code>AccessDenied</Code></Error>", http.StatusForbidden)
			return
		}
		next.ServeHTTP(w, r)
	}))
	t.Cleanup(front.Close)
	return p, map[string]string{endpoint: front.URL, partSize: "5MB"}
}

func (p *policy) allows(needs []string) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	missing := slices.DeleteFunc(needs, func(action string) bool { return slices.Contains(p.allowed, action) })
	for _, action := range missing {
		p.denied[action] = true
	}
	return len(missing) == 0
}

func (p *policy) grant(actions ...string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.allowed = append(p.allowed, actions...)
}

func (p *policy) needs(r *http.Request) (actions []string) {
	q, version := r.URL.Query(), map[bool]string{true: "Version"}
	verb := r.Method[:1] + strings.ToLower(r.Method[1:])
	for parameter, action := range map[string]string{
		"versioning": "GetBucketVersioning", "versions": "ListBucketVersions", "lifecycle": "GetLifecycleConfiguration", "location": "GetBucketLocation",
		"tagging": verb + "Object" + version[q.Has("versionId")] + "Tagging", "acl": "GetObject" + version[q.Has("versionId")] + "Acl",
	} {
		if q.Has(parameter) {
			return []string{action}
		}
	}
	switch op := standin.Parse(r).Op; {
	case op == standin.List && q.Has("uploads"):
		return []string{"ListBucketMultipartUploads"}
	case op == standin.List:
		return []string{"ListBucket"}
	case op == standin.Get || op == standin.Head:
		return []string{"GetObject" + version[q.Has("versionId")]}
	case op == standin.Delete || op == standin.DeleteMany:
		return []string{"DeleteObject" + version[q.Has("versionId")]}
	case op == standin.Abort:
		return []string{"AbortMultipartUpload"}
	}
	if actions = []string{"PutObject"}; r.Header.Get("X-Amz-Tagging") != "" {
		actions = append(actions, "PutObjectTagging")
	}
	if source, _ := url.Parse("/" + strings.TrimPrefix(r.Header.Get("X-Amz-Copy-Source"), "/")); source.Path != "/" {
		id := source.Query().Get("versionId")
		actions = append(actions, "GetObject"+version[id != ""])
		bucket, key, _ := strings.Cut(source.Path[1:], "/")
		set, err := p.g.Owner.GetObjectTagging(r.Context(), bucket, key, minio.GetObjectTaggingOptions{VersionID: id})
		if err == nil && set.Count() > 0 && !q.Has("uploadId") && r.Header.Get("X-Amz-Tagging-Directive") != "REPLACE" {
			actions = append(actions, "GetObject"+version[id != ""]+"Tagging", "PutObjectTagging")
		}
	}
	return actions
}

func tagAs(t testing.TB, g *s3test.Gateway, bucket, key, name string) {
	set, err := tags.NewTags(map[string]string{name: "1"}, true)
	noFault(t, err, g.Owner.PutObjectTagging(t.Context(), bucket, key, set, minio.PutObjectTaggingOptions{}))
}

// Both suites pass with exactly the rights that the manual lists, also if each object of the owner has a tag. No request is denied.
func TestRightsOfTheManualSuffice(t *testing.T) {
	g := s3test.Start(t, false)
	t.Parallel()
	for name, rows := range map[string][]string{"Plain": {"read", "write", "keep"}, "Tagged": {"read", "write", "keep", "use tags"}} {
		t.Run(name, func(t *testing.T) {
			p, options := startPolicy(t, g, rightsInManual(t, rows...)...)
			t.Cleanup(func() {
				if len(p.denied) > 0 {
					t.Errorf("the manual lacks %q", slices.Sorted(maps.Keys(p.denied)))
				}
			})
			open := func(t *testing.T) ufstest.Fixture {
				bucket := g.Bucket(t)
				f := mount(t, g, "s3://"+bucket, options)
				if put := f.Put; name == "Tagged" {
					f.Put = func(t testing.TB, key string, data []byte) { put(t, key, data); tagAs(t, g, bucket, key, "team") }
				}
				return f
			}
			ufstest.Run(t, open)
			ufstest.RunChanger(t, open)
		})
	}
}

// Each step is refused, and works with the rights that its refusal names. The manual lists them.
func TestAdviceNamesTheRightsOfTheRefusedRequest(t *testing.T) {
	g := s3test.Start(t, true)
	t.Parallel()
	ctx, bucket := t.Context(), g.Bucket(t)
	noFault(t, g.Owner.EnableVersioning(ctx, bucket), g.Put(ctx, bucket, "theirs", []byte("text")), g.Put(ctx, bucket, "old", []byte("text")))
	tagAs(t, g, bucket, "theirs", "team")
	p, options := startPolicy(t, g)
	u := mount(t, g, "s3://"+bucket, options).UFS.(*object.UFS)
	var theirs ufs.Info
	sought := []ufs.Sought{{}}
	listed := rightsInManual(t, "read", "write", "use tags", "use snapshots")
	for _, step := range []struct {
		request string
		do      func() error
	}{
		{"ListObjects", func() (err error) { theirs, err = u.Stat(ctx, "theirs"); return err }},
		{"GetObject", func() error { _, err := ufstest.Read(ctx, u, "theirs", theirs.Version, 0, 4); return err }},
		{"PutObject", func() error { return u.PutDir(ctx, "d", 0o755) }},
		{"AbortMultipartUpload", func() error {
			upload, err := u.Begin(ctx, ufstest.Draft("f", ""))
			noFault(t, err)
			return u.Cancel(ctx, ufstest.Draft("f", ""), upload)
		}},
		{"CopyObject", func() error {
			_, err := u.MoveFile(ctx, ufs.Object{Name: "theirs", Version: theirs.Version}, ufs.Object{Name: "moved"})
			return err
		}},
		{"DeleteObjectTagging", func() error { return u.SetTags(ctx, ufs.Object{Name: "theirs", Version: theirs.Version}, nil) }},
		{"DeleteObjects", func() error { return u.RemoveFiles(ctx, []ufs.Object{{Name: "theirs", Version: theirs.Version}})[0] }},
		{"ListObjectVersions", func() (err error) {
			deleted, err := u.StatDeleted(ctx, "theirs")
			sought[0].Object = ufs.Object{Name: "theirs", Version: deleted.Version}
			return err
		}},
		{"GetObject of a version", func() error { return u.CheckReadByID(ctx, sought[0].Object) }},
	} {
		refusal := step.do()
		if refusal == nil {
			t.Fatalf("%s is not refused", step.request)
		}
		_, advice := ufs.CutAdvice(refusal.Error())
		if !strings.HasPrefix(advice, step.request+" was refused: grant ") {
			t.Fatalf("%s: %v", step.request, refusal)
		}
		for _, action := range regexp.MustCompile(`s3:(\w+)`).FindAllStringSubmatch(advice, -1) {
			if p.grant(action[1]); !slices.Contains(listed, action[1]) {
				t.Errorf("the manual lacks %s", action[0])
			}
		}
		noFault(t, step.do())
	}
}

// Release 0.6 tagged large files, with the rights for the tags of versions. Their copies need no other.
func TestOwnOldTagCostsNoRight(t *testing.T) {
	g := s3test.Start(t, true)
	t.Parallel()
	ctx, bucket := t.Context(), g.Bucket(t)
	noFault(t, g.Owner.EnableVersioning(ctx, bucket), g.Put(ctx, bucket, "ours", []byte("text")), g.Put(ctx, bucket, "theirs", []byte("text")))
	tagAs(t, g, bucket, "ours", "goosefs-completed")
	tagAs(t, g, bucket, "theirs", "team")
	_, options := startPolicy(t, g, rightsInManual(t, "read", "write", "use snapshots")...)
	u := mount(t, g, "s3://"+bucket, options).UFS
	noFault(t, ufstest.Rename(ctx, u, "ours", "moved"))
	if got, err := g.Get(ctx, bucket, "moved"); !bytes.Equal(got, []byte("text")) {
		t.Errorf("the bucket has %q: %v", got, err)
	}
	if err := ufstest.Rename(ctx, u, "theirs", "other"); !ufs.Refused(err) {
		t.Errorf("another program's tag is dropped: %v", err)
	}
}

func TestTagsAreRefusedBeforeTheirObject(t *testing.T) {
	g := s3test.Start(t, false)
	t.Parallel()
	ctx, bucket, tagged := t.Context(), g.Bucket(t), ufs.Headers{Tags: map[string]string{"team": "a"}}
	p, options := startPolicy(t, g, rightsInManual(t, "read", "write")...)
	u := mount(t, g, "s3://"+bucket, options).UFS.(*object.UFS)
	noFault(t, u.CheckHeaders(ctx, "f", ufs.Headers{}))
	if err := u.CheckHeaders(ctx, "f", tagged); err == nil || !strings.Contains(err.Error(), "s3:PutObjectTagging") {
		t.Errorf("without the right: %v", err)
	}
	p.grant("PutObjectTagging")
	noFault(t, u.CheckHeaders(ctx, "f", tagged))
	for upload := range g.Owner.ListIncompleteUploads(ctx, bucket, "", true) {
		t.Errorf("the test has left %+v", upload)
	}
}

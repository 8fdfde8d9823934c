package snapshots

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"

	"goosefs/internal/client"
	"goosefs/test/rolestest"
)

func TestVersionedBucket(t *testing.T) {
	t.Parallel()
	b, ctx := newBucket(t), t.Context()
	want := files{"early": "from before versioning", "a": "one", "a.b/c": "two", "sub/b": strings.Repeat("three", 1<<20), "pending": "four"}
	var reads, copies atomic.Int64
	var denied atomic.Bool
	forward := &httputil.ReverseProxy{Rewrite: func(r *httputil.ProxyRequest) {
		r.SetURL(&url.URL{Scheme: "http", Host: b.Endpoint})
		r.Out.Host = r.In.Host // it is signed
	}}
	counting := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case denied.Load() && r.URL.Query().Has("versionId"):
			http.Error(w, "<Error><Code>AccessDenied</Code></Error>", http.StatusForbidden)
			return
		case r.Header.Get("X-Amz-Copy-Source") != "":
			copies.Add(1)
		case r.Method == http.MethodGet && r.URL.Query().Has("versionId") && !r.URL.Query().Has("acl") && !r.URL.Query().Has("tagging"):
			reads.Add(1)
		}
		forward.ServeHTTP(w, r)
	}))
	t.Cleanup(counting.Close)
	options := b.options()
	options["fs.s3a.endpoint"] = counting.URL
	s := start(t, rolestest.Options{}, "s3://"+b.name, options)

	b.put("d/early", want["early"])
	s.says(0, "snapshot create /m/d v0", "only while they are cached, because the bucket has no versioning")
	b.enableVersioning()
	for _, name := range []string{"a", "a.b/c", "sub/b"} {
		b.put("d/"+name, want[name])
	}
	must(t, s.write("/m/d/pending", want["pending"], client.AsyncThrough))
	denied.Store(true)
	s.says(0, "snapshot create --sync /m/d denied", "only while they are cached, because old versions cannot be listed or read")
	denied.Store(false)
	if said := s.says(0, "snapshot create --store /m/d v1", "5 files"); strings.Contains(said, "cached") {
		t.Errorf("in a versioned bucket: %s", said)
	}
	if said := s.says(0, "snapshot diff denied v1"); said != "" {
		t.Errorf("the same objects differ:\n%s", said)
	}

	b.put("d/early", "later")
	b.put("d/a", "ONE")
	must(t, b.remove(ctx, "d/a.b/c"))
	s.says(0, "fs rm -R /m/d/sub")
	s.says(0, "snapshot create --sync /m/d v2")
	s.says(0, "snapshot diff v1 v2", "M a\n", "- a.b/c\n", "M early\n", "- sub/b\n")
	s.says(0, "snapshot verify v1", "has all 5 files")
	denied.Store(true)
	s.says(1, "snapshot verify v1", "refused      a: ", "s3:GetObjectVersion", "lacks 4 of")
	s.says(0, "snapshot verify v2") // whose objects are the current ones
	denied.Store(false)

	reads.Store(0)
	copies.Store(0)
	s.says(255, "snapshot restore v1 /m/d", "/m/d/a is another version", "Restored 2 file(s)")
	s.says(0, "snapshot restore --overwrite v1 /m/d", "Restored 2 file(s)", "3 were unchanged")
	if reads.Load() > 0 || copies.Load() < 4 {
		t.Errorf("four files were restored by %d reads and %d copies", reads.Load(), copies.Load())
	}
	for name, text := range want {
		stored, err := b.Get(ctx, b.name, "d/"+name)
		if shown, _ := s.read("/m/d/" + name); string(stored) != text || shown != text {
			t.Errorf("%s is %.20q in the bucket, and %.20q in the cluster: %v", name, stored, shown, err)
		}
	}
	s.has("/.snapshots/v1", want)

	s.says(0, "snapshot restore --to /m/elsewhere/a v0 /m/d/early") // whose version has no id
	s.has("/m/elsewhere", files{"a": want["early"]})

	b.put("d/a", "last")
	b.expire("d/a")
	s.says(1, "snapshot verify v2", "gone         a\n", "lacks 1 of")
	if text, err := s.read("/.snapshots/v2/a"); err == nil {
		t.Errorf("a version that has expired reads as %q", text)
	}
}

// Each change that another program makes is in the next snapshot, and a stored list outlives its deletion.
func TestAfterAJob(t *testing.T) {
	t.Parallel()
	b, ctx := newBucket(t), t.Context()
	b.enableVersioning()
	s, want := b.cluster(rolestest.Options{}), files{}
	for n, change := range [][2]string{{"a", "one"}, {"z/b", "two"}, {"c", ""}, {"c", "three"}, {"a", "ONE"}, {"c", "removed"}} {
		if name, text := change[0], change[1]; text == "removed" {
			must(t, b.remove(ctx, "d/"+name))
			delete(want, name)
		} else {
			b.put("d/"+name, text)
			want[name] = text
		}
		s.says(0, fmt.Sprint("snapshot create /m/d v", n))
		s.has(fmt.Sprint("/.snapshots/v", n), want)
	}
	s.says(255, "snapshot create --at now /m/d past", "its past cannot be told")
	s.says(0, "snapshot store v5")
	s.hasMode("/m/d/.goosefs-snapshot-v5.jsonl.gz", 0o644)
	must(t, b.remove(ctx, "d/.goosefs-snapshot-v5.jsonl.gz"))
	b.put("d/a", "ONE")
	b.expire("d/a")
	fresh := b.cluster(rolestest.Options{})
	fresh.says(0, "snapshot import /m/d v5")
	fresh.says(0, "snapshot verify v5")
	fresh.has("/.snapshots/v5", want)
}

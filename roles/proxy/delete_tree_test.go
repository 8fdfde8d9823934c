package proxy

import (
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"goosefs/internal/client"
	"goosefs/test/rolestest"
)

func (s *stand) deleteKeys(bucket string, keys ...string) {
	s.t.Helper()
	request := "<Delete><Object><Key>" + strings.Join(keys, "</Key></Object><Object><Key>") + "</Key></Object></Delete>"
	a := s.do("POST "+bucket+"?delete", request).ok()
	if a.text("Message") != "" {
		s.t.Errorf("deleting %v: %s", keys, a.text("Message"))
	}
}

func TestRepeatedMarkerAddsNothing(t *testing.T) {
	s := start(t, rolestest.Options{})
	b := s.bucket(nil)
	s.do("PUT /cos/d/", "").ok()
	s.do("PUT /cos/d/", "").ok()
	s.wantKeys(b, "[d/]")
	s.do("PUT /cos/d/", "", "X-Amz-Meta-A: b").ok()
	s.do("HEAD /cos/d/", "").has("X-Amz-Meta-A: b")
}

// The marker of a directory that a mount has made holds its attributes.
func TestDeleteDirectoriesWithAttributes(t *testing.T) {
	s := start(t, rolestest.Options{})
	b := s.bucket(nil)
	for _, dir := range []string{"deleted", "kept", "private", "private/below"} {
		o := client.MkdirOptions{}
		if strings.HasPrefix(dir, "private") {
			o.Mode = 0o700
		}
		s.must(s.fs.Mkdir(t.Context(), "/cos/"+dir, o))
		s.do("PUT /cos/"+dir+"/k", "x").ok()
	}
	s.must(s.fs.Flush(t.Context(), "/cos", nil))
	s.deleteKeys("/cos", "deleted/")
	s.deleteKeys("/cos", "deleted/k", "kept/k", "private/", "private/below/", "private/below/k", "private/k")
	s.must(s.fs.Flush(t.Context(), "/cos", nil))
	var stored []string
	for _, e := range b.Entries() {
		if !strings.HasPrefix(e.Key, ".goosefs-attrs-") {
			stored = append(stored, e.Key)
		}
	}
	listed := s.do("GET /cos", "").ok().texts("Key")
	if fmt.Sprint(listed, stored) != "[kept/] [kept/]" {
		t.Errorf("the proxy lists %v, and the bucket has %v; want only kept/", listed, stored)
	}
}

// The directory of the last key goes in another way, while the leader asks for its marker.
func TestImpliedParentOfAVanishedDirectory(t *testing.T) {
	s := start(t, rolestest.Options{})
	var armed atomic.Bool
	b := s.faultyBucket(func(_ http.ResponseWriter, r *http.Request) bool {
		if r.Method != http.MethodHead || r.URL.Path != "/a/b/" {
			return false
		}
		first := armed.Swap(false)
		if first {
			err := s.fs.Remove(client.WithDefaultWriteType(t.Context(), client.AsyncThrough), "/cos/a/b", client.RemoveOptions{})
			if err != nil {
				t.Error(err)
			}
		}
		return false
	})
	s.do("PUT /cos/a/b/k", "x").ok()
	s.wantKeys(b, "[a/b/k]")
	armed.Store(true)
	s.do("DELETE /cos/a/b/k", "").ok()
	s.wantKeys(b, "[]")
}

// Clients such as pyarrow delete a directory by deleting all its keys and markers at once. Nothing stays, whichever of them the source
// has by then, and however often they were put.
func TestDeletedTreeIsGone(t *testing.T) {
	back := start(t, rolestest.Options{})
	through, cos := back.another(writingThrough), back.bucket(nil)
	for seed := range 8 * *seeds {
		r := rand.New(rand.NewPCG(seed, 3))
		s, bucket := []*stand{back, back, through}[r.IntN(3)], []string{"/cos", "/cos", "/bkt"}[r.IntN(3)]
		keys := []string{"t/", "t/empty/", "t/set/", "t/set/1/", "t/set/2/", "t/set/1/k", "t/set/2/k"}
		put := slices.DeleteFunc(slices.Clone(keys), func(string) bool { return r.IntN(5) == 0 })
		for batch := range slices.Chunk(put, 1+r.IntN(3)) {
			var putting sync.WaitGroup
			for _, key := range batch {
				for range 1 + r.IntN(2) {
					putting.Go(func() { s.do("PUT "+bucket+"/"+key, "").ok() })
				}
			}
			putting.Wait()
			if r.IntN(5) == 0 {
				s.must(s.fs.Flush(t.Context(), bucket, nil))
			}
		}
		r.Shuffle(len(keys), func(i, j int) { keys[i], keys[j] = keys[j], keys[i] })
		var deleting sync.WaitGroup
		for batch := range slices.Chunk(keys, []int{1, len(keys)}[r.IntN(2)]) {
			deleting.Go(func() { s.deleteKeys(bucket, batch...) })
		}
		deleting.Wait()
		status, listed := s.do("HEAD "+bucket+"/t/", "").status, s.do("GET "+bucket, "").ok().texts("Key")
		stored := fmt.Sprint(s.store(), cos.Entries())
		if t.Failed() || status != http.StatusNotFound || len(listed) > 0 || stored != "map[] []" {
			t.Fatalf("seed %d, %v in %s: HEAD %d, listed %v, stored %s", seed, put, bucket, status, listed, stored)
		}
	}
}

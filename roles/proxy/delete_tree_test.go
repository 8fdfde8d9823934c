package proxy

import (
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"

	"goosefs/roles/rolestest"
)

// Clients such as pyarrow delete a directory by deleting all its keys and markers in one request. Nothing stays, whichever of them the
// source has by then.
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
				putting.Go(func() { s.do("PUT "+bucket+"/"+key, "").ok() })
			}
			putting.Wait()
			if r.IntN(5) == 0 {
				s.must(s.fs.Flush(t.Context(), bucket, nil))
			}
		}
		r.Shuffle(len(keys), func(i, j int) { keys[i], keys[j] = keys[j], keys[i] })
		request := "<Delete><Object><Key>" + strings.Join(keys, "</Key></Object><Object><Key>") + "</Key></Object></Delete>"
		failures := s.do("POST "+bucket+"?delete", request).ok().texts("Message")
		status, listed := s.do("HEAD "+bucket+"/t/", "").status, s.do("GET "+bucket, "").ok().texts("Key")
		stored := fmt.Sprint(s.store(), cos.Entries())
		if len(failures) > 0 || status != http.StatusNotFound || len(listed) > 0 || stored != "map[] []" {
			t.Fatalf("seed %d, %v in %s: failures %q, HEAD %d, listed %v, stored %s", seed, put, bucket, failures, status, listed, stored)
		}
	}
}

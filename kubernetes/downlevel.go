package main

import (
	"bytes"
	"encoding/json"
	"io"
	"log/slog"
	"net/http"
	"regexp"
	"strings"
	"sync"
	"time"

	"k8s.io/client-go/features"
)

// This file lets the operator work with API servers that are older than its libraries. Such a server ignores unknown fields in every
// other request, but refuses a server-side apply that has one.

// remember is how long a field is left out before the server is asked again: it may have been upgraded.
const remember = time.Hour

// downlevelTransport leaves the fields that the server does not know out of applied objects. It logs each one.
func downlevelTransport(next http.RoundTripper) http.RoundTripper {
	return &transport{next: next, unknown: map[field]time.Time{}}
}

// A field is named by the kind of its object and a path without list indexes, such as .spec.containers.resizePolicy.
type field struct{ version, kind, path string }

type transport struct {
	next    http.RoundTripper
	mu      sync.Mutex
	unknown map[field]time.Time // when the server said so
}

// RoundTrip implements [http.RoundTripper].
func (t *transport) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.Method != http.MethodPatch || r.Body == nil || !strings.HasPrefix(r.Header.Get("Content-Type"), "application/apply-patch+yaml") {
		return t.next.RoundTrip(r)
	}
	body, err := io.ReadAll(r.Body)
	r.Body.Close()
	if err != nil {
		return nil, err
	}
	var object map[string]any
	decoder := json.NewDecoder(bytes.NewReader(body))
	decoder.UseNumber()
	if decoder.Decode(&object) != nil {
		return t.next.RoundTrip(withBody(r, body))
	}
	t.prune(object)
	for { // a server may name only the first unknown field
		if body, err = json.Marshal(object); err != nil {
			return nil, err
		}
		answer, err := t.next.RoundTrip(withBody(r, body))
		if err != nil || answer.StatusCode < http.StatusBadRequest {
			return answer, err
		}
		refusal, err := io.ReadAll(answer.Body)
		answer.Body.Close()
		if err != nil {
			return nil, err
		}
		t.learn(object, undeclared(refusal))
		if !t.prune(object) {
			answer.Body = io.NopCloser(bytes.NewReader(refusal))
			return answer, nil
		}
	}
}

func withBody(r *http.Request, body []byte) *http.Request {
	r = r.Clone(r.Context())
	r.GetBody = func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(body)), nil }
	r.Body, r.ContentLength = io.NopCloser(bytes.NewReader(body)), int64(len(body))
	return r
}

func fieldOf(object map[string]any, path string) field {
	version, _ := object["apiVersion"].(string)
	kind, _ := object["kind"].(string)
	return field{version, kind, path}
}

func (t *transport) learn(object map[string]any, paths []string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, path := range paths {
		f := fieldOf(object, path)
		if _, known := t.unknown[f]; !known {
			slog.Info("this Kubernetes does not know a field, so it is left out", "kind", f.kind, "field", path)
		}
		t.unknown[f] = time.Now()
	}
}

// prune removes the fields that the server does not know, and says whether there was one.
func (t *transport) prune(object map[string]any) (changed bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for f, said := range t.unknown {
		if f == fieldOf(object, f.path) && time.Since(said) < remember && remove(object, strings.Split(f.path, ".")[1:]) {
			changed = true
		}
	}
	return changed
}

// undeclared returns the paths of the unknown fields that a Status names. The Status may be JSON or protobuf.
func undeclared(status []byte) (paths []string) {
	const index = `\[[^\]]*\]`
	for _, m := range regexp.MustCompile(` ((?:\.\w+(?:`+index+`)?)+): field not declared in schema`).FindAllSubmatch(status, -1) {
		paths = append(paths, string(regexp.MustCompile(index).ReplaceAll(m[1], nil)))
	}
	return paths
}

// remove deletes a field, in all items of the lists on its path.
func remove(value any, path []string) (found bool) {
	switch value := value.(type) {
	case []any:
		for _, item := range value {
			found = remove(item, path) || found
		}
	case map[string]any:
		if len(path) > 1 {
			return remove(value[path[0]], path[1:])
		}
		_, found = value[path[0]]
		delete(value, path[0])
	}
	return found
}

// downlevelGates are the feature gates of client-go, without streaming lists. Kubernetes 1.18 takes the request for one as a plain watch and never
// marks the end of the list, so caches would never sync.
type downlevelGates struct{ features.Gates }

// Enabled implements [features.Gates].
func (g downlevelGates) Enabled(feature features.Feature) bool {
	return feature != features.WatchListClient && g.Gates.Enabled(feature)
}

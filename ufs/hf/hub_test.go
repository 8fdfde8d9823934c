package hf

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"goosefs/ufs"
	"goosefs/ufs/link"
)

const (
	secret  = "hf_CANARY"
	largest = 1000 // longer files are in the storage, as those of LFS
)

var commitTime = time.Date(2024, 5, 6, 7, 8, 9, 0, time.UTC)

// hub stands in for the hub, with one repository, o/r, as a model and as a dataset, and for its storage on another port.
type hub struct {
	*httptest.Server
	storage *httptest.Server

	mu       sync.Mutex
	commits  map[string]map[string][]byte // files by path; a path that ends with a slash is an empty folder
	refs     map[string]string
	perPage  int
	private  bool
	gated    bool
	key      int                                                            // storage refuses URLs that were signed with another
	oneRange bool                                                           // URLs are signed for one range
	requests map[string]int                                                 // by revision, tree, auth-check, resolve, storage
	tokens   map[string]int                                                 // the same, of those with a token
	fault    func(what string, w http.ResponseWriter, r *http.Request) bool // true: it has answered
}

func newHub(t testing.TB) *hub {
	h := &hub{commits: map[string]map[string][]byte{}, refs: map[string]string{}, perPage: 7, requests: map[string]int{}, tokens: map[string]int{}}
	h.push(func(map[string][]byte) {})
	h.Server, h.storage = httptest.NewServer(http.HandlerFunc(h.serve)), httptest.NewServer(http.HandlerFunc(h.serveStorage))
	t.Cleanup(h.Close)
	t.Cleanup(h.storage.Close)
	return h
}

func (h *hub) set(change func()) {
	h.mu.Lock()
	defer h.mu.Unlock()
	change()
}

// push makes a commit on main.
func (h *hub) push(change func(files map[string][]byte)) (id string) {
	h.set(func() {
		files := map[string][]byte{}
		maps.Copy(files, h.commits[h.refs["main"]])
		change(files)
		id = fmt.Sprintf("%040x", len(h.commits)+0xabc)
		h.commits[id], h.refs["main"] = files, id
	})
	return id
}

func (h *hub) put(name string, data []byte) string {
	return h.push(func(files map[string][]byte) { files[name] = data })
}

func (h *hub) count(what string) (n int) {
	h.set(func() { n = h.requests[what] })
	return n
}

// fail answers requests of one sort by f, the next n times.
func (h *hub) fail(sort string, n int, f http.HandlerFunc) {
	h.set(func() {
		h.fault = func(what string, w http.ResponseWriter, r *http.Request) bool {
			if what != sort || n == 0 {
				return false
			}
			n--
			f(w, r)
			return true
		}
	})
}

// answer is a handler with a status and pairs of a header's name and value.
func answer(status int, body string, header ...string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		for pair := range slices.Chunk(header, 2) {
			w.Header().Set(pair[0], pair[1])
		}
		w.WriteHeader(status)
		w.Write([]byte(body))
	}
}

// note counts a request, and reports whether a fault has answered it. The caller has the lock.
func (h *hub) note(what string, w http.ResponseWriter, r *http.Request) bool {
	if h.requests[what]++; r.Header.Get("Authorization") != "" {
		h.tokens[what]++
	}
	return h.fault != nil && h.fault(what, w, r)
}

func (h *hub) serve(w http.ResponseWriter, r *http.Request) {
	var handler http.HandlerFunc
	h.set(func() { handler = h.route(w, r) })
	if handler != nil {
		handler(w, r)
	}
}

func (h *hub) route(w http.ResponseWriter, r *http.Request) http.HandlerFunc {
	p := r.URL.EscapedPath()
	for _, prefix := range []string{"/api/models", "/api/datasets", "/datasets"} {
		p = strings.TrimPrefix(p, prefix)
	}
	if strings.HasPrefix(p, "/o/renamed/") {
		return answer(http.StatusTemporaryRedirect, "moved", "Location", strings.Replace(r.URL.RequestURI(), "/o/renamed/", "/o/r/", 1))
	}
	parts := append(strings.SplitN(p, "/", 6), "", "", "")
	what := parts[3]
	revision, _ := url.PathUnescape(parts[4])
	name, _ := url.PathUnescape(parts[5])
	id := cmp.Or(h.refs[revision], revision)
	files, admitted := h.commits[id], r.Header.Get("Authorization") == "Bearer "+secret
	switch {
	case h.note(what, w, r):
		return nil
	case parts[1]+"/"+parts[2] != "o/r" || h.private && !admitted:
		if r.Header.Get("Authorization") == "" {
			return answer(http.StatusUnauthorized, "", "X-Error-Message", "Invalid username or password.")
		}
		return answer(http.StatusNotFound, "", "X-Error-Code", "RepoNotFound")
	case h.gated && !admitted && (what == "resolve" || what == "auth-check"):
		return answer(http.StatusForbidden, "", "X-Error-Code", "GatedRepo")
	case what == "auth-check":
		return answer(http.StatusOK, "OK")
	case files == nil:
		return answer(http.StatusNotFound, "", "X-Error-Code", "RevisionNotFound")
	case what == "revision":
		return answer(http.StatusOK, fmt.Sprintf(`{"sha":%q,"lastModified":"2024-05-06T07:08:09.000Z","gated":%s}`, id, map[bool]string{true: `"auto"`, false: "false"}[h.gated]))
	case what == "tree":
		return h.page(files, name, r.URL)
	}
	data, found := files[name]
	if !found {
		return answer(http.StatusNotFound, "", "X-Error-Code", "EntryNotFound")
	}
	w.Header().Set("X-Repo-Commit", id)
	if len(data) <= largest {
		return content(data)
	}
	query := url.Values{"commit": {id}, "name": {name}, "key": {strconv.Itoa(h.key)}, "range": {r.Header.Get("Range")}, "signature": {"SIGNED"}}
	return answer(http.StatusFound, "Found", "Location", h.storage.URL+"/blob?"+query.Encode())
}

func content(data []byte) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		http.ServeContent(w, r, "", time.Time{}, bytes.NewReader(data))
	}
}

// page lists backwards, and links to the next page on another host, as a mirror does.
func (h *hub) page(files map[string][]byte, dir string, asked *url.URL) http.HandlerFunc {
	query := asked.Query()
	items := map[string]map[string]any{}
	for name, data := range files {
		for p := name; p != dir && p != "" && (dir == "" || strings.HasPrefix(p, dir+"/")); p = ufs.Parent(p) {
			switch {
			case strings.HasSuffix(p, "/") || query.Get("recursive") != "true" && ufs.Parent(p) != dir:
			case p == name:
				items[p] = map[string]any{"type": "file", "path": p, "size": len(data)}
			default:
				items[p] = map[string]any{"type": "directory", "path": p, "size": 0}
			}
		}
	}
	names := slices.Sorted(maps.Keys(items))
	slices.Reverse(names)
	from, _ := strconv.Atoi(query.Get("cursor"))
	page := []any{}
	for _, name := range names[from:min(from+h.perPage, len(names))] {
		page = append(page, items[name])
	}
	body, _ := json.Marshal(page)
	if from+h.perPage >= len(names) {
		return answer(http.StatusOK, string(body))
	}
	query.Set("cursor", strconv.Itoa(from+h.perPage))
	return answer(http.StatusOK, string(body), "Link", fmt.Sprintf(`<%s/first>; rel="first", <%s%s?%s>; rel="next"`, h.storage.URL, h.storage.URL, asked.EscapedPath(), query.Encode()))
}

func (h *hub) serveStorage(w http.ResponseWriter, r *http.Request) {
	query, handler := r.URL.Query(), answer(http.StatusForbidden, "expired")
	h.set(func() {
		if h.note("storage", w, r) {
			handler = nil
		} else if query.Get("key") == strconv.Itoa(h.key) && (!h.oneRange || query.Get("range") == r.Header.Get("Range")) {
			handler = content(h.commits[query.Get("commit")][query.Get("name")])
		}
	})
	if handler != nil {
		handler(w, r)
	}
}

// open opens a URI of this hub, with pairs of an option's name and value. Its pauses are short.
func (h *hub) open(t testing.TB, uri string, more ...string) *UFS {
	t.Helper()
	options := map[string]string{optEndpoint: h.URL}
	for pair := range slices.Chunk(more, 2) {
		options[pair[0]] = pair[1]
	}
	u, err := New(uri, options, link.AddressRule{})
	must(t, err)
	u.client.Link = link.New(link.Options{Limits: link.Limits(u.limits), Retry: ufs.Retry{Base: time.Millisecond, Budget: link.MaxDeferred}})
	t.Cleanup(func() { u.Close() })
	return u
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

package azure

import (
	"bytes"
	"cmp"
	"encoding/xml"
	"fmt"
	"html"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"path"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"goosefs/test/azurite"
	"goosefs/test/ufstest"

	"github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/container"
)

// namespace is a stand-in in front of a container of Azurite, for two things that it lacks: a hierarchical namespace, and Put Block From URL.
// It changes requests, so they must have a SAS and no signature. Its pages have three entries, and every other one is empty.
type namespace struct {
	t     *testing.T
	owner azurite.Container
	next  *httputil.ReverseProxy
	mu    sync.Mutex // held during each change of the tree
}

func startNamespace(t *testing.T, s *azurite.Server, owner azurite.Container) (n *namespace, endpoint string) {
	n = &namespace{t: t, owner: owner, next: proxyTo(s)}
	n.next.ModifyResponse = func(r *http.Response) error {
		if r.Header.Get("X-Ms-Meta-Hdi_isfolder") != "" {
			r.Header.Set("X-Ms-Resource-Type", "directory")
		}
		return nil
	}
	server := httptest.NewServer(n)
	t.Cleanup(server.Close)
	return n, server.URL + "/" + azurite.Account
}

func proxyTo(s *azurite.Server) *httputil.ReverseProxy {
	return &httputil.ReverseProxy{
		Rewrite: func(r *httputil.ProxyRequest) {
			r.Out.URL.Scheme, r.Out.URL.Host, r.Out.Host = "http", s.Address, r.In.Host // Azurite copies only from its own host
		},
		ErrorHandler: func(w http.ResponseWriter, _ *http.Request, _ error) { w.WriteHeader(http.StatusBadGateway) },
	}
}

func refuse(w http.ResponseWriter, status int, code string) {
	w.Header().Set("X-Ms-Error-Code", code)
	w.Header().Set("X-Ms-Request-Id", "1")
	w.WriteHeader(status)
}

func isFolder(b *container.BlobItem) bool { return b != nil && b.Metadata["hdi_isfolder"] != nil }

// hands are the owner's, which make the directories above a name as Azure does.
func (n *namespace) hands(prefix string) ufstest.Fixture {
	f := n.owner.Hands(prefix)
	put, mkdir := f.Put, f.Mkdir
	f.Put = func(t testing.TB, name string, data []byte) { n.makeParents(prefix + name); put(t, name, data) }
	f.Mkdir = func(t testing.TB, name string) { n.makeParents(prefix + name); mkdir(t, name) }
	return f
}

// makeParents reports whether no file is in the way.
func (n *namespace) makeParents(name string) bool {
	all := n.owner.Blobs(n.t, "")
	for dir := path.Dir(name); dir != "."; dir = path.Dir(dir) {
		if all[dir] == nil {
			n.owner.Put(n.t, dir, nil, "hdi_isfolder")
		} else if !isFolder(all[dir]) {
			return false
		}
	}
	return true
}

func (n *namespace) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	name, comp := strings.TrimPrefix(r.URL.Path, "/"+azurite.Account+"/"+n.owner.Name+"/"), r.URL.Query().Get("comp")
	switch {
	case comp == "list":
		n.list(w, r.URL.Query())
	case comp == "block" && r.Header.Get("X-Ms-Copy-Source") != "":
		n.blockFromURL(w, r)
	case comp == "block" || r.Method == http.MethodGet || r.Method == http.MethodHead:
		n.next.ServeHTTP(w, r)
	default:
		n.change(w, r, name, comp)
	}
}

func (n *namespace) change(w http.ResponseWriter, r *http.Request, name, comp string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	switch isDir := isFolder(n.owner.Blobs(n.t, name)[name]); {
	case strings.HasSuffix(name, "/"), comp == "metadata" && r.Header.Get("X-Ms-Meta-Hdi_isfolder") != "":
		refuse(w, http.StatusBadRequest, "InvalidInput")
	case r.Method == http.MethodDelete && len(n.owner.Blobs(n.t, name+"/")) > 0:
		refuse(w, http.StatusConflict, "DirectoryIsNotEmpty")
	case r.Method == http.MethodPut && (isDir && comp != "metadata" || !n.makeParents(name)):
		refuse(w, http.StatusConflict, "PathConflict")
	default:
		if isDir && comp == "metadata" {
			r.Header.Set("X-Ms-Meta-Hdi_isfolder", "true")
		}
		n.next.ServeHTTP(w, r)
	}
}

func (n *namespace) blockFromURL(w http.ResponseWriter, r *http.Request) {
	get := httptest.NewRequestWithContext(r.Context(), http.MethodGet, r.Header.Get("X-Ms-Copy-Source"), nil) // with its own authorization only
	get.Header.Set("Range", r.Header.Get("X-Ms-Source-Range"))
	get.Header.Set("If-Match", r.Header.Get("X-Ms-Source-If-Match"))
	source := httptest.NewRecorder()
	if n.next.ServeHTTP(source, get); source.Code >= 300 || source.Body.Len() == 0 {
		refuse(w, max(source.Code, http.StatusBadRequest), "CannotVerifyCopySource")
		return
	}
	r.Header = http.Header{"X-Ms-Version": r.Header["X-Ms-Version"]}
	r.Body, r.ContentLength = io.NopCloser(source.Body), int64(source.Body.Len())
	n.next.ServeHTTP(w, r)
}

// list lists name by name. A directory is a blob in a flat listing, and only a prefix in another one.
func (n *namespace) list(w http.ResponseWriter, q url.Values) {
	if strings.Contains(q.Get("include"), "versions") {
		refuse(w, http.StatusBadRequest, "InvalidQueryParameterValue")
		return
	}
	order := func(name string) string { return strings.ReplaceAll(name, "/", "\x01") }
	phase, after, _ := strings.Cut(q.Get("marker"), ":")
	most, _ := strconv.Atoi(q.Get("maxresults"))
	all, next := n.owner.Blobs(n.t, q.Get("prefix")), ""
	var page bytes.Buffer
	for _, name := range slices.SortedFunc(maps.Keys(all), func(a, b string) int { return cmp.Compare(order(a), order(b)) }) {
		if order(name) <= order(after) || q.Has("delimiter") && strings.Contains(name[len(q.Get("prefix")):], "/") {
			continue
		}
		if most = min(most, 3) - 1; most < 0 || phase == "empty" {
			next = map[bool]string{true: "full:", false: "empty:"}[phase == "empty"] + after
			break
		}
		after = name
		writeEntry(&page, all[name], q.Has("delimiter"))
	}
	fmt.Fprintf(w, "%s<EnumerationResults><Blobs>%s</Blobs><NextMarker>%s</NextMarker></EnumerationResults>", xml.Header, &page, html.EscapeString(next))
}

func writeEntry(w io.Writer, b *container.BlobItem, grouped bool) {
	element, name, kind := "Blob", html.EscapeString(*b.Name), "file"
	if isFolder(b) {
		if kind = "directory"; grouped {
			element, name = "BlobPrefix", name+"/"
		}
	}
	fmt.Fprintf(w, "<%s><Name>%s</Name><Properties><Last-Modified>%s</Last-Modified><Etag>%s</Etag><Content-Length>%d</Content-Length><ResourceType>%s</ResourceType>"+
		"<Unknown>1</Unknown></Properties><Metadata>", element, name, b.Properties.LastModified.UTC().Format(http.TimeFormat), *b.Properties.ETag, *b.Properties.ContentLength, kind)
	for key, value := range b.Metadata {
		fmt.Fprintf(w, "<%s>%s</%[1]s>", key, html.EscapeString(*value))
	}
	fmt.Fprintf(w, "</Metadata></%s>", element)
}

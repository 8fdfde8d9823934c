package s3test

import (
	"bytes"
	"fmt"
	"html"
	"net/http"
	"net/http/httptest"
	"net/url"
	"sort"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"
)

// Object is what a listing says of an object.
type Object struct {
	Key, ETag string
	Size      int64
}

// Objects are the objects of a bucket, by key.
type Objects interface {
	Len() int
	At(i int) Object
}

// Sorted are objects that are kept, in the order of their keys.
type Sorted []Object

// Len implements [Objects].
func (s Sorted) Len() int { return len(s) }

// At implements [Objects].
func (s Sorted) At(i int) Object { return s[i] }

// Generated are Count objects that are made when they are asked for. Key must give them in order.
type Generated struct {
	Count int
	Key   func(i int) string
}

// Len implements [Objects].
func (g Generated) Len() int { return g.Count }

// At implements [Objects].
func (g Generated) At(i int) Object {
	return Object{Key: g.Key(i), ETag: fmt.Sprintf("%032x", i), Size: 1 + int64(i)%1000}
}

// Listed is an S3 server that lists one bucket, whatever its name, and counts what it is asked. It has no data, so a bucket of
// millions of objects costs nothing.
type Listed struct {
	URL   string // http://host:port, on loopback
	Stuck bool   // every page is the first, and says that there are more

	mu struct {
		sync.Mutex
		objects Objects
		asked   map[string]int
	}
}

// List starts a server that ends with the test.
func List(t testing.TB, o Objects) *Listed {
	l := &Listed{}
	l.mu.objects, l.mu.asked = o, map[string]int{}
	server := httptest.NewServer(l)
	t.Cleanup(server.Close)
	l.URL = server.URL
	return l
}

// Set replaces the bucket's objects.
func (l *Listed) Set(o Objects) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.mu.objects = o
}

// Asked gives how many requests of a kind came since it was last called: LIST, or the HTTP method.
func (l *Listed) Asked(kind string) int {
	l.mu.Lock()
	defer l.mu.Unlock()
	n := l.mu.asked[kind]
	l.mu.asked[kind] = 0
	return n
}

// ServeHTTP implements [http.Handler].
func (l *Listed) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	query, kind := r.URL.Query(), r.Method
	list := r.Method == http.MethodGet && query.Has("prefix")
	if list {
		kind = "LIST"
	}
	l.mu.Lock()
	l.mu.asked[kind]++
	objects := l.mu.objects
	l.mu.Unlock()
	if !list {
		w.Header().Set("X-Amz-Request-Id", "1")
		w.WriteHeader(http.StatusNotFound)
		return
	}
	w.Header().Set("Content-Type", "application/xml")
	if l.Stuck {
		query.Del("start-after")
		query.Del("continuation-token")
		query.Del("marker")
	}
	w.Write(page(objects, query, l.Stuck))
}

// page answers ListObjects, of both versions. The token of the next page is the last key or common prefix of this one.
func page(objects Objects, query url.Values, endless bool) []byte {
	prefix, delimiter := query.Get("prefix"), query.Get("delimiter")
	most := 1000
	if n, err := strconv.Atoi(query.Get("max-keys")); err == nil {
		most = min(n, most)
	}
	encode, encoding := html.EscapeString, ""
	if query.Get("encoding-type") == "url" {
		encode, encoding = url.QueryEscape, "<EncodingType>url</EncodingType>"
	}
	after := max(query.Get("start-after"), query.Get("continuation-token"), query.Get("marker"))
	// from is the first object whose key is behind a key, or behind all with a prefix.
	from := func(behind func(key string) bool) int {
		return sort.Search(objects.Len(), func(i int) bool { return behind(objects.At(i).Key) })
	}
	i := from(func(key string) bool { return key >= prefix && key > after })
	if delimiter != "" && strings.HasSuffix(after, delimiter) {
		i = from(func(key string) bool { return key > after && !strings.HasPrefix(key, after) })
	}
	modified := time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC).Format("2006-01-02T15:04:05.000Z")
	var body bytes.Buffer
	body.WriteString(`<?xml version="1.0" encoding="UTF-8"?><ListBucketResult xmlns="http://s3.amazonaws.com/doc/2006-03-01/">`)
	count, last, truncated := 0, "", false
	for i < objects.Len() {
		o := objects.At(i)
		rest, inside := strings.CutPrefix(o.Key, prefix)
		if !inside {
			break
		}
		if truncated = count == most; truncated {
			break
		}
		count++
		if at := strings.Index(rest, delimiter); delimiter != "" && at >= 0 {
			last = prefix + rest[:at+len(delimiter)]
			fmt.Fprintf(&body, "<CommonPrefixes><Prefix>%s</Prefix></CommonPrefixes>", encode(last))
			i = from(func(key string) bool { return key > last && !strings.HasPrefix(key, last) })
			continue
		}
		last = o.Key
		fmt.Fprintf(&body, `<Contents><Key>%s</Key><LastModified>%s</LastModified><ETag>&quot;%s&quot;</ETag><Size>%d</Size><StorageClass>STANDARD</StorageClass></Contents>`,
			encode(o.Key), modified, o.ETag, o.Size)
		i++
	}
	truncated = truncated || endless
	fmt.Fprintf(&body, "%s<Prefix>%s</Prefix><KeyCount>%d</KeyCount><MaxKeys>%d</MaxKeys><IsTruncated>%v</IsTruncated>", encoding, encode(prefix), count, most, truncated)
	if truncated {
		fmt.Fprintf(&body, "<NextContinuationToken>%s</NextContinuationToken><NextMarker>%s</NextMarker>", html.EscapeString(last), encode(last))
	}
	body.WriteString("</ListBucketResult>")
	return body.Bytes()
}

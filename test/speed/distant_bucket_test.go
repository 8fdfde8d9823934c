package speed

import (
	"bytes"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"goosefs/test/s3test"
)

const (
	// datasetBucket has the files as objects. In any other bucket, JuiceFS may put its blocks.
	datasetBucket = "datasets"
	// connectionPace is the bytes a second that one connection to the bucket brings.
	connectionPace = 100e6
	gateOffset     = 8 << 20
)

// distantBucket is an S3 server that is [bucketDistance] away and takes little processor time from what is measured. It keeps an object as
// a span of the pattern if it is one. It checks no signature or condition, and lists only the datasets.
type distantBucket struct {
	url         string
	pattern     pattern
	full, empty *s3test.Listed
	near        atomic.Bool // it answers at once, and at any pace
	objects     sync.Map    // storedObject by /bucket/key

	gets, asked atomic.Int64 // requests for bytes, and their lengths
	gate        sync.RWMutex // while it is locked, requests for bytes behind gateOffset wait
	held        sync.Map     // the ranges that have waited at the gate
	gated       atomic.Int64 // those that have come to it
}

type storedObject struct {
	span
	other []byte // the content, if it is no span
}

func (s span) etag() string { return fmt.Sprintf("%016x%016x", s.start, s.size) }

func startDistantBucket(t *testing.T, p pattern, files map[string]span) *distantBucket {
	b := &distantBucket{pattern: p}
	var listed s3test.Sorted
	for _, key := range slices.Sorted(maps.Keys(files)) {
		b.objects.Store("/"+datasetBucket+"/"+key, storedObject{span: files[key]})
		listed = append(listed, s3test.Object{Key: key, ETag: files[key].etag(), Size: files[key].size})
	}
	b.full, b.empty = s3test.List(t, listed), s3test.List(t, s3test.Sorted{})
	server := httptest.NewServer(b)
	t.Cleanup(server.Close)
	b.url = server.URL
	return b
}

// exportBucket names a bucket's server in the environment.
func exportBucket(t *testing.T, url string) {
	for name, value := range map[string]string{
		"AWS_ENDPOINT_URL": url, "AWS_ENDPOINT_URL_S3": url, "AWS_REGION": "us-east-1", "AWS_ACCESS_KEY_ID": "id", "AWS_SECRET_ACCESS_KEY": "secret",
		"AWS_EC2_METADATA_DISABLED": "true",
	} {
		t.Setenv(name, value)
	}
}

func (b *distantBucket) sleep(from time.Time, d time.Duration) {
	if !b.near.Load() {
		time.Sleep(d - time.Since(from))
	}
}

func (b *distantBucket) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	b.sleep(time.Now(), bucketDistance)
	w.Header().Set("X-Amz-Request-Id", "1")
	bucket, key, _ := strings.Cut(r.URL.Path[1:], "/")
	switch query := r.URL.Query(); {
	case query.Has("location"):
		io.WriteString(w, "<LocationConstraint/>")
	case query.Has("uploads") && key == "":
		io.WriteString(w, "<ListMultipartUploadsResult/>")
	case query.Has("uploads"): // a writable mount starts and cancels one, to test its keys
		io.WriteString(w, "<InitiateMultipartUploadResult><UploadId>1</UploadId></InitiateMultipartUploadResult>")
	case key == "" && r.Method == http.MethodGet:
		query.Set("prefix", query.Get("prefix")) // Listed knows a listing by it
		r.URL.RawQuery = query.Encode()
		if bucket == datasetBucket {
			b.full.ServeHTTP(w, r)
		} else {
			b.empty.ServeHTTP(w, r)
		}
	case key == "": // every bucket exists
	case r.Method == http.MethodPut:
		b.put(w, r)
	case r.Method == http.MethodDelete:
		b.objects.Delete(r.URL.Path)
		w.WriteHeader(http.StatusNoContent)
	default:
		b.get(w, r)
	}
}

func (b *distantBucket) put(w http.ResponseWriter, r *http.Request) {
	data := make([]byte, max(0, r.ContentLength))
	_, err := io.ReadFull(r.Body, data)
	if err != nil || r.ContentLength < 0 {
		http.Error(w, "<Error><Code>IncompleteBody</Code></Error>", http.StatusBadRequest)
		return
	}
	o := storedObject{span: span{size: r.ContentLength}, other: data}
	if s, ok := b.pattern.find(data); ok {
		o = storedObject{span: s}
	}
	b.objects.Store(r.URL.Path, o)
	w.Header().Set("ETag", `"`+o.etag()+`"`)
}

func (b *distantBucket) get(w http.ResponseWriter, r *http.Request) {
	found, ok := b.objects.Load(r.URL.Path)
	if !ok {
		http.Error(w, "<Error><Code>NoSuchKey</Code></Error>", http.StatusNotFound)
		return
	}
	o, header, status := found.(storedObject), w.Header(), http.StatusOK
	first, last := int64(0), o.size-1
	if asked := r.Header.Get("Range"); asked != "" {
		bounds, _ := fmt.Sscanf(asked, "bytes=%d-%d", &first, &last)
		last, status = min(last, o.size-1), http.StatusPartialContent
		if bounds == 0 || first < 0 || first > last {
			http.Error(w, "<Error><Code>InvalidRange</Code></Error>", http.StatusRequestedRangeNotSatisfiable)
			return
		}
		header.Set("Content-Range", fmt.Sprintf("bytes %d-%d/%d", first, last, o.size))
	}
	header.Set("Content-Length", fmt.Sprint(last+1-first))
	header.Set("Content-Type", "application/octet-stream")
	header.Set("ETag", `"`+o.etag()+`"`)
	header.Set("Last-Modified", "Fri, 02 Jan 2026 03:04:05 GMT") // as Listed says
	w.WriteHeader(status)
	if r.Method == http.MethodHead {
		return
	}
	b.admit(r.URL.Path, first, last)
	began := time.Now()
	for at := first; at <= last; {
		piece := b.pattern.piece(o.span, at)[:min(maxPiece/2, last+1-at)]
		if o.other != nil {
			piece = o.other[at:][:len(piece)]
		}
		b.sleep(began, time.Duration(at-first)*time.Second/connectionPace)
		_, err := w.Write(piece)
		if err != nil {
			return
		}
		at += int64(len(piece))
	}
}

func TestDistantBucket(t *testing.T) {
	t.Parallel()
	p, s := newPattern(), span{period - 3, 2 * maxPiece}
	content := slices.Concat(p.piece(s, 0), p.piece(s, maxPiece))
	almost := append(slices.Clone(content), content[len(content)-period]+1)
	b := startDistantBucket(t, p, map[string]span{"a/b": s})
	ask := func(method, path, ranges string, body []byte) (int, []byte) {
		r := httptest.NewRequest(method, path, bytes.NewReader(body))
		r.Header.Set("Range", ranges)
		w, began := httptest.NewRecorder(), time.Now()
		b.ServeHTTP(w, r)
		if least := bucketDistance + time.Duration(w.Body.Len()-maxPiece/2)*time.Second/connectionPace; time.Since(began) < least {
			t.Errorf("%s %s took less than %v", method, path, least)
		}
		return w.Code, w.Body.Bytes()
	}
	ask("PUT", "/blocks/span", "", content[5:])
	ask("PUT", "/blocks/other", "", almost)
	if o, _ := b.objects.Load("/blocks/span"); o.(storedObject).other != nil {
		t.Error("a span of the pattern takes memory")
	}
	for _, c := range []struct {
		path, ranges string
		status       int
		want         []byte
	}{
		{"/datasets/a/b", "", 200, content},
		{"/datasets/a/b", "bytes=7-9", 206, content[7:10]},
		{"/datasets/a/b", "bytes=2000000-", 206, content[2000000:]},
		{"/datasets/a/b", "bytes=3000000-", 416, []byte("InvalidRange")},
		{"/datasets/a", "", 404, []byte("NoSuchKey")},
		{"/datasets?list-type=2", "", 200, []byte("<Key>a/b</Key>")},
		{"/blocks/span", "", 200, content[5:]},
		{"/blocks/other", "", 200, almost},
	} {
		status, got := ask("GET", c.path, c.ranges, nil)
		if status != c.status || !bytes.Contains(got, c.want) || status == 206 && len(got) != len(c.want) {
			t.Errorf("%s %s: %d, %d bytes", c.path, c.ranges, status, len(got))
		}
	}
}

// admit counts a request, and holds it while the gate is closed. A client takes a long wait for a stall, so its repetition is not
// counted. Nor is the read of one byte by which a worker then probes the bucket for it.
func (b *distantBucket) admit(name string, first, last int64) {
	if last == 0 && b.gated.Load() > 0 {
		return
	}
	key := fmt.Sprint(name, " ", first, last)
	_, repeated := b.held.Load(key)
	if !repeated {
		b.gets.Add(1)
		b.asked.Add(last + 1 - first)
	}
	if first < gateOffset {
		return
	}
	if !b.gate.TryRLock() {
		if b.held.Store(key, true); !repeated {
			b.gated.Add(1)
		}
		b.gate.RLock()
	}
	b.gate.RUnlock()
}

package speed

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
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"goosefs/test/s3test"
)

const (
	outputDistance = 100 * time.Millisecond
	outputPace     = 20e6            // bytes a second on one connection
	copyPace       = 10 * outputPace // of one copy within the bucket
	foreign        = -1              // the start of bytes that are no span of the pattern
)

// outputBucket is the counterpart of [distantBucket] for writes: it has uploads in parts, copies, conditions and batched deletes. It compares
// each byte with the pattern as it arrives, and keeps only the span. It checks no signature or checksum, and serves no bytes.
type outputBucket struct {
	url     string
	pattern pattern
	sleep   func(time.Duration)
	buffers sync.Pool
	listed  *s3test.Listed

	mu           sync.Mutex // is not held while a request is delayed
	objects      outputs
	uploads      map[string]*outputUpload
	begun        int // uploads
	flying, most int // requests
}

type output struct {
	span
	key      string
	metadata http.Header
}

// tag has the form of an upload's ETag, so that no client takes it for an MD5.
func (o output) tag() string { return o.etag() + "-1" }

func (o output) matches(condition string) bool {
	return condition == "" || strings.Trim(condition, `"`) == o.tag()
}

// outputs are in the order of their keys.
type outputs []*output

func (s outputs) Len() int { return len(s) }

func (s outputs) At(i int) s3test.Object {
	return s3test.Object{Key: s[i].key, ETag: s[i].tag(), Size: s[i].size}
}

func (s outputs) find(key string) (int, bool) {
	return slices.BinarySearchFunc(s, key, func(o *output, key string) int { return cmp.Compare(o.key, key) })
}

type outputUpload struct {
	output
	parts map[int]output
}

// refusal is an error answer. Its zero value is none.
type refusal struct {
	status int
	code   string
}

func noSuch(what string) refusal { return refusal{http.StatusNotFound, "NoSuch" + what} }
func unmet() refusal             { return refusal{http.StatusPreconditionFailed, "PreconditionFailed"} }

func startOutputBucket(t *testing.T, p pattern, files map[string]span, sleep func(time.Duration)) *outputBucket {
	b := &outputBucket{pattern: p, sleep: sleep, uploads: map[string]*outputUpload{}}
	b.buffers.New = func() any { return new([maxPiece / 4]byte) }
	for _, key := range slices.Sorted(maps.Keys(files)) {
		b.objects = append(b.objects, &output{span: files[key], key: key})
	}
	b.listed = s3test.List(t, &b.objects)
	server := httptest.NewServer(b)
	t.Cleanup(server.Close)
	b.url = server.URL
	return b
}

// compare fails unless the bucket has these files and no others.
func (b *outputBucket) compare(files map[string]span) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	found := 0
	for _, o := range b.objects {
		if want, ok := files[o.key]; ok && o.span == want {
			found++
		} else if !strings.HasSuffix(o.key, "/") {
			return fmt.Errorf("%s is %+v, want %+v", o.key, o.span, want)
		}
	}
	if found < len(files) {
		return fmt.Errorf("the bucket has %d of %d files", found, len(files))
	}
	return nil
}

// fly counts requests in flight, and returns the most that there have been.
func (b *outputBucket) fly(more int) int {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.flying += more
	b.most = max(b.most, b.flying)
	return b.most
}

// outputRequest is a request whose body has arrived.
type outputRequest struct {
	*http.Request
	object output // that it sends or copies
	list   struct {
		Object []struct{ Key, ETag string }
		Part   []struct {
			PartNumber int
			ETag       string
		}
	}
}

func (b *outputBucket) ServeHTTP(w http.ResponseWriter, asked *http.Request) {
	b.fly(+1)
	defer b.fly(-1)
	b.sleep(outputDistance)
	w.Header().Set("X-Amz-Request-Id", "1")
	r, no := &outputRequest{Request: asked}, refusal{}
	_, r.object.key, _ = strings.Cut(r.URL.Path[1:], "/")
	r.object.metadata = http.Header{}
	for name, values := range r.Header {
		if strings.HasPrefix(name, "X-Amz-Meta-") {
			r.object.metadata[name] = values
		}
	}
	switch {
	case r.Header.Get("X-Amz-Copy-Source") != "":
		no = b.copy(r)
	case r.Method == http.MethodPut:
		no = b.receive(r)
	case r.ContentLength != 0 && xml.NewDecoder(r.Body).Decode(&r.list) != nil:
		no = refusal{http.StatusBadRequest, "MalformedXML"}
	}
	if no.status == 0 {
		no = b.answer(w, r)
	}
	if no.status != 0 {
		http.Error(w, "<Error><Code>"+no.code+"</Code></Error>", no.status)
	}
}

func (b *outputBucket) receive(r *outputRequest) refusal {
	body, size, s := io.Reader(r.Body), r.ContentLength, &r.object.span
	if decoded, err := strconv.ParseInt(r.Header.Get("X-Amz-Decoded-Content-Length"), 10, 64); err == nil {
		body, size = httputil.NewChunkedReader(body), decoded
	}
	buffer := b.buffers.Get().(*[maxPiece / 4]byte)
	defer b.buffers.Put(buffer)
	for began := time.Now(); s.size < size; b.sleep(time.Duration(s.size)*time.Second/outputPace - time.Since(began)) {
		at, piece := s.size, buffer[:min(int64(len(buffer)), size-s.size)]
		if _, err := io.ReadFull(body, piece); err != nil {
			return refusal{http.StatusBadRequest, "IncompleteBody"}
		}
		if at == 0 {
			*s, _ = b.pattern.find(piece[:min(len(piece), 16)])
		}
		if s.size = at + int64(len(piece)); s.start != foreign && !bytes.Equal(piece, b.pattern.piece(*s, at)) {
			s.start = foreign
		}
	}
	return refusal{}
}

func (b *outputBucket) copy(r *outputRequest) refusal {
	source, _ := url.PathUnescape(r.Header.Get("X-Amz-Copy-Source"))
	_, key, _ := strings.Cut(strings.TrimPrefix(source, "/"), "/")
	b.mu.Lock()
	from, no := b.getLocked(key, r.Header.Get("X-Amz-Copy-Source-If-Match"))
	b.mu.Unlock()
	if no.status != 0 {
		return no
	}
	first, last := int64(0), from.size-1
	if fmt.Sscanf(r.Header.Get("X-Amz-Copy-Source-Range"), "bytes=%d-%d", &first, &last); last >= from.size {
		return refusal{http.StatusBadRequest, "InvalidArgument"}
	}
	if r.object.span = (span{(from.start + first) % period, last + 1 - first}); from.start == foreign {
		r.object.start = foreign
	}
	if r.Header.Get("X-Amz-Metadata-Directive") != "REPLACE" {
		r.object.metadata = from.metadata
	}
	b.sleep(time.Duration(r.object.size) * time.Second / copyPace)
	return refusal{}
}

func (b *outputBucket) answer(w http.ResponseWriter, r *outputRequest) (no refusal) {
	b.mu.Lock()
	defer b.mu.Unlock()
	switch query, key := r.URL.Query(), r.object.key; {
	case key == "":
		b.answerBucketLocked(w, r)
	case query.Has("uploads"):
		b.begun++
		b.uploads[fmt.Sprint(b.begun)] = &outputUpload{r.object, map[int]output{}}
		fmt.Fprintf(w, "<InitiateMultipartUploadResult><UploadId>%d</UploadId></InitiateMultipartUploadResult>", b.begun)
	case query.Has("uploadId"):
		return b.answerUploadLocked(w, r, query.Get("uploadId"))
	case r.Method == http.MethodPut:
		return b.putLocked(w, r, "CopyObjectResult")
	case r.Method == http.MethodDelete:
		if no = b.deleteLocked(key, r.Header.Get("If-Match")); no.status == 0 {
			w.WriteHeader(http.StatusNoContent)
		}
	default:
		o, no := b.getLocked(key, r.Header.Get("If-Match"))
		if no.status != 0 || r.Method != http.MethodHead {
			return cmp.Or(no, refusal{http.StatusNotImplemented, "NotImplemented"})
		}
		maps.Copy(w.Header(), o.metadata)
		w.Header().Set("Content-Length", fmt.Sprint(o.size))
		w.Header().Set("ETag", `"`+o.tag()+`"`)
		w.Header().Set("Last-Modified", "Fri, 02 Jan 2026 03:04:05 GMT") // as Listed says
	}
	return no
}

func (b *outputBucket) answerBucketLocked(w http.ResponseWriter, r *outputRequest) {
	switch query := r.URL.Query(); {
	case query.Has("location"):
		io.WriteString(w, "<LocationConstraint/>")
	case query.Has("uploads"):
		io.WriteString(w, "<ListMultipartUploadsResult/>")
	case query.Has("delete"):
		io.WriteString(w, "<DeleteResult>")
		for _, o := range r.list.Object {
			if no := b.deleteLocked(o.Key, o.ETag); no.status != 0 {
				fmt.Fprintf(w, "<Error><Key>%s</Key><Code>%s</Code></Error>", html.EscapeString(o.Key), no.code)
			} else {
				fmt.Fprintf(w, "<Deleted><Key>%s</Key></Deleted>", html.EscapeString(o.Key))
			}
		}
		io.WriteString(w, "</DeleteResult>")
	case r.Method == http.MethodGet:
		query.Set("prefix", query.Get("prefix")) // Listed knows a listing by it
		r.URL.RawQuery = query.Encode()
		b.listed.ServeHTTP(w, r.Request)
	}
}

func (b *outputBucket) answerUploadLocked(w http.ResponseWriter, r *outputRequest, id string) (no refusal) {
	switch u := b.uploads[id]; {
	case u == nil || u.key != r.object.key:
		return noSuch("Upload")
	case r.Method == http.MethodPut:
		number, _ := strconv.Atoi(r.URL.Query().Get("partNumber"))
		u.parts[number] = r.object
		r.confirm(w, "CopyPartResult")
	case r.Method == http.MethodDelete:
		delete(b.uploads, id)
		w.WriteHeader(http.StatusNoContent)
	case r.Method == http.MethodGet:
		io.WriteString(w, "<ListPartsResult>")
		for _, number := range slices.Sorted(maps.Keys(u.parts)) {
			part := u.parts[number]
			fmt.Fprintf(w, "<Part><PartNumber>%d</PartNumber><ETag>%q</ETag><Size>%d</Size></Part>", number, part.tag(), part.size)
		}
		io.WriteString(w, "</ListPartsResult>")
	default:
		r.object = u.output
		for _, named := range r.list.Part {
			part, ok := u.parts[named.PartNumber]
			if !ok || !part.matches(named.ETag) {
				return refusal{http.StatusBadRequest, "InvalidPart"}
			}
			r.object.span = r.object.followedBy(part.span)
		}
		if no = b.putLocked(w, r, "CompleteMultipartUploadResult"); no.status == 0 {
			delete(b.uploads, id)
		}
	}
	return no
}

func (s span) followedBy(next span) span {
	if s.size == 0 {
		return next
	}
	if (s.start+s.size)%period != next.start {
		s.start = foreign
	}
	return span{s.start, s.size + next.size}
}

func (r *outputRequest) confirm(w http.ResponseWriter, element string) {
	w.Header().Set("ETag", `"`+r.object.tag()+`"`)
	if r.Method == http.MethodPost || r.Header.Get("X-Amz-Copy-Source") != "" {
		fmt.Fprintf(w, "<%s><Bucket>%s</Bucket><ETag>%q</ETag><LastModified>2026-01-02T03:04:05Z</LastModified></%[1]s>", element, datasetBucket, r.object.tag())
	}
}

func (b *outputBucket) getLocked(key, condition string) (*output, refusal) {
	i, found := b.objects.find(key)
	if !found {
		return nil, noSuch("Key")
	}
	if !b.objects[i].matches(condition) {
		return nil, unmet()
	}
	return b.objects[i], refusal{}
}

func (b *outputBucket) putLocked(w http.ResponseWriter, r *outputRequest, element string) refusal {
	o, condition := r.object, r.Header.Get("If-Match")
	if _, no := b.getLocked(o.key, condition); condition != "" && no.status != 0 {
		return no
	}
	switch i, found := b.objects.find(o.key); {
	case !found:
		b.objects = slices.Insert(b.objects, i, &o)
	case r.Header.Get("If-None-Match") == "*":
		return unmet()
	default:
		b.objects[i] = &o
	}
	r.confirm(w, element)
	return refusal{}
}

func (b *outputBucket) deleteLocked(key, condition string) refusal {
	if i, found := b.objects.find(key); found {
		if !b.objects[i].matches(condition) {
			return unmet()
		}
		b.objects = slices.Delete(b.objects, i, i+1)
	}
	return refusal{}
}

func TestOutputBucket(t *testing.T) {
	t.Parallel()
	p, s := newPattern(), span{period - 3, maxPiece}
	data, tag := string(p.piece(s, 0)), output{span: s}.tag()
	b := startOutputBucket(t, p, map[string]span{"old": s}, func(time.Duration) {})
	ask := func(status int, method, path, body string, header ...string) {
		t.Helper()
		w, r := httptest.NewRecorder(), httptest.NewRequest(method, "/bucket/"+path, strings.NewReader(body))
		for pair := range slices.Chunk(header, 2) {
			r.Header.Set(pair[0], pair[1])
		}
		if b.ServeHTTP(w, r); w.Code != status {
			t.Errorf("%s %s: %d %s", method, path, w.Code, w.Body)
		}
	}
	const parts = "<C><Part><PartNumber>%d</PartNumber></Part><Part><PartNumber>%d</PartNumber></Part></C>"
	for i, key := range []string{"joined", "swapped"} {
		upload := fmt.Sprint(key, "?uploadId=", i+1)
		ask(200, "POST", key+"?uploads", "")
		ask(200, "PUT", upload+"&partNumber=1", data[:100])
		ask(400, "POST", upload, fmt.Sprintf(parts, 1, 2))
		ask(200, "PUT", upload+"&partNumber=2", "", "X-Amz-Copy-Source", "bucket/old", "X-Amz-Copy-Source-Range", fmt.Sprint("bytes=100-", s.size-1))
		ask(200, "POST", upload, fmt.Sprintf(parts, 1+i, 2-i))
		ask(404, "DELETE", upload, "")
	}
	ask(412, "PUT", "old", "x", "If-None-Match", "*")
	ask(412, "PUT", "old", "x", "If-Match", "other")
	ask(412, "PUT", "copy", "", "X-Amz-Copy-Source", "/bucket/old", "X-Amz-Copy-Source-If-Match", "other")
	ask(200, "PUT", "copy", "", "X-Amz-Copy-Source", "/bucket/old", "X-Amz-Copy-Source-If-Match", tag)
	ask(200, "PUT", "damaged", data[:len(data)-2]+"xx")
	ask(200, "PUT", "dir/", "")
	ask(200, "POST", "?delete", "<D><Object><Key>old</Key></Object><Object><Key>copy</Key><ETag>other</ETag></Object></D>")
	want := map[string]span{"joined": s, "copy": s, "swapped": {foreign, s.size}, "damaged": {foreign, s.size}}
	must(t, b.compare(want))
	if want["old"] = s; b.compare(want) == nil || b.compare(nil) == nil {
		t.Error("a file too few or too many is not noticed")
	}
}

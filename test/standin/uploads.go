package standin

import (
	"crypto/md5"
	"encoding/hex"
	"encoding/xml"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"
)

// LeastPart is the length of the shortest part but the last. Real stores want up to 5 MiB, which would make tests slow.
const LeastPart = 1 << 20

type upload struct {
	key       string
	header    http.Header
	begun     time.Time
	parts     map[int]*Object
	overtaken bool // its key was deleted after it began
}

func (b *Bucket) begin(w http.ResponseWriter, r Request) *Refusal {
	b.mu.begun++
	id := strconv.Itoa(b.mu.begun)
	b.mu.uploads[id] = &upload{key: r.Key, header: r.Header.Clone(), begun: time.Now().UTC(), parts: map[int]*Object{}}
	writeXML(w, "InitiateMultipartUploadResult", struct {
		ID string `xml:"UploadId"`
	}{id})
	return nil
}

// listUploads lists them in one page.
func (b *Bucket) listUploads(w http.ResponseWriter, prefix string) {
	type entry struct {
		Key       string
		ID        string `xml:"UploadId"`
		Initiated time.Time
	}
	var page struct{ Upload []entry }
	for _, id := range slices.Sorted(maps.Keys(b.mu.uploads)) {
		if key := b.mu.uploads[id].key; strings.HasPrefix(key, prefix) {
			page.Upload = append(page.Upload, entry{key, id, b.mu.uploads[id].begun})
		}
	}
	writeXML(w, "ListMultipartUploadsResult", page)
}

func (b *Bucket) serveUpload(w http.ResponseWriter, r Request, body []byte) *Refusal {
	id := r.URL.Query().Get("uploadId")
	u := b.mu.uploads[id]
	switch {
	case r.Op == Complete && b.mu.crashed[id]:
		writeXML(w, "CompleteMultipartUploadResult", struct{ Bucket, ETag string }{"bucket", quoted(strings.Repeat("f", 32) + "-1")})
	case u == nil || u.key != r.Key:
		return &Refusal{http.StatusNotFound, "NoSuchUpload"}
	case r.Op == Part:
		return b.putPart(w, r, u, body)
	case r.Op == Abort:
		w.WriteHeader(http.StatusNoContent)
	case b.Crash != nil && b.Crash(r):
		b.mu.crashed[id] = true
		delete(b.mu.uploads, id)
		return &Refusal{http.StatusServiceUnavailable, "ServiceUnavailable"}
	default:
		if no := b.complete(w, r, u, body); no != nil {
			return no
		}
	}
	delete(b.mu.uploads, id)
	return nil
}

func (b *Bucket) putPart(w http.ResponseWriter, r Request, u *upload, body []byte) (no *Refusal) {
	number, err := strconv.Atoi(r.URL.Query().Get("partNumber"))
	switch {
	case err != nil || number < 1 || number > 10_000:
		no = &Refusal{http.StatusBadRequest, "InvalidArgument"}
	case r.Header.Get(copySource) == "":
	case b.rules.NoPartCopies, b.rules.PlainPartCopies && r.Header.Get(copySource+"-If-Match") != "":
		no = &Refusal{http.StatusNotImplemented, "NotImplemented"}
	default:
		body, no = b.copied(r)
	}
	if no != nil {
		return no
	}
	u.parts[number] = newObject(body, nil)
	answerWrite(w, r, u.parts[number])
	return nil
}

func (b *Bucket) complete(w http.ResponseWriter, r Request, u *upload, body []byte) *Refusal {
	var wanted struct {
		Part []struct {
			PartNumber int
			ETag       string
		}
	}
	if err := xml.Unmarshal(body, &wanted); err != nil || len(wanted.Part) == 0 {
		return &Refusal{http.StatusBadRequest, "MalformedXML"}
	}
	if no := b.admit(r); no != nil {
		return no
	}
	if b.rules.Overtaken && u.overtaken && r.Header.Get("If-None-Match") != "" {
		return &Refusal{http.StatusConflict, "ConditionalRequestConflict"}
	}
	var data, sums []byte
	for i, p := range wanted.Part {
		part, first, last := u.parts[p.PartNumber], u.parts[wanted.Part[0].PartNumber], i == len(wanted.Part)-1
		switch {
		case part == nil || !matches(part, p.ETag):
			return &Refusal{http.StatusBadRequest, "InvalidPart"}
		case i > 0 && wanted.Part[i-1].PartNumber >= p.PartNumber:
			return &Refusal{http.StatusBadRequest, "InvalidPartOrder"}
		case !last && len(part.Data) < LeastPart:
			return &Refusal{http.StatusBadRequest, "EntityTooSmall"}
		case b.rules.EqualParts && (len(part.Data) > len(first.Data) || !last && len(part.Data) < len(first.Data)):
			return &Refusal{http.StatusBadRequest, "InvalidPart"}
		}
		sum, _ := hex.DecodeString(part.ETag) // newObject wrote it
		data, sums = append(data, part.Data...), append(sums, sum...)
	}
	o := newObject(data, u.header)
	if !b.rules.NoMetadata {
		o.ETag = fmt.Sprintf("%x-%d", md5.Sum(sums), len(wanted.Part))
	}
	b.write(u.key, o)
	writeXML(w, "CompleteMultipartUploadResult", struct{ Bucket, ETag string }{"bucket", quoted(o.ETag)})
	return nil
}

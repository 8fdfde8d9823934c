package costest

import (
	"encoding/xml"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"
)

// The bodies of answers.
type (
	initiated struct {
		XMLName  xml.Name `xml:"InitiateMultipartUploadResult"`
		Bucket   string
		Key      string
		UploadID string `xml:"UploadId"`
	}
	completed struct {
		XMLName                     xml.Name `xml:"CompleteMultipartUploadResult"`
		Location, Bucket, Key, ETag string
	}
	copied struct {
		XMLName            xml.Name `xml:"CopyObjectResult"`
		ETag, LastModified string
	}
	key     struct{ Key string }
	deleted struct {
		XMLName xml.Name `xml:"DeleteResult"`
		Deleted []key
	}
	content struct {
		Key, LastModified, ETag string
		Size                    int
		StorageClass            string
	}
	common  struct{ Prefix string }
	listing struct {
		XMLName                         xml.Name `xml:"ListBucketResult"`
		Name, Prefix, Marker, Delimiter string
		EncodingType                    string `xml:",omitempty"`
		MaxKeys                         int
		IsTruncated                     bool
		NextMarker                      string `xml:",omitempty"`
		Contents                        []content
		CommonPrefixes                  []common
	}
	uploading struct {
		Key       string
		UploadID  string `xml:"UploadId"`
		Initiated string
	}
	uploads struct {
		XMLName        xml.Name `xml:"ListMultipartUploadsResult"`
		Bucket, Prefix string
		IsTruncated    bool
		Upload         []uploading
	}
)

func answer(w http.ResponseWriter, body any) *refusal {
	text, err := xml.Marshal(body)
	if err != nil {
		return &refusal{500, "InternalError", "xml"}
	}
	w.Header().Set("Content-Type", "application/xml")
	w.Write(append([]byte(xml.Header), text...))
	return nil
}

// list answers GET Bucket: by marker, at most 1,000 keys and common prefixes together.
func (s *Server) list(w http.ResponseWriter, query url.Values) *refusal {
	if query.Has("list-type") {
		return &refusal{400, "InvalidArgument", "list-type"}
	}
	l := listing{
		Name: s.Bucket, Prefix: query.Get("prefix"), Marker: query.Get("marker"), Delimiter: query.Get("delimiter"),
		EncodingType: query.Get("encoding-type"), MaxKeys: 1000,
	}
	if text := query.Get("max-keys"); text != "" {
		n, err := strconv.Atoi(text)
		if err != nil || n < 0 || n > 1000 {
			return &refusal{400, "InvalidArgument", "max-keys"}
		}
		l.MaxKeys = n
	}
	encode := func(k string) string { return k }
	if l.EncodingType == "url" {
		encode = url.QueryEscape
	}
	last := ""
	for _, k := range s.keys() {
		rest, inside := strings.CutPrefix(k, l.Prefix)
		if !inside || k <= l.Marker {
			continue
		}
		group := ""
		if i := strings.Index(rest, l.Delimiter); l.Delimiter != "" && i >= 0 {
			group = l.Prefix + rest[:i+len(l.Delimiter)]
		}
		if group != "" && (group == last || group == l.Marker) {
			continue
		}
		if len(l.Contents)+len(l.CommonPrefixes) == l.MaxKeys {
			l.IsTruncated, l.NextMarker = true, encode(last)
			break
		}
		if group != "" {
			l.CommonPrefixes, last = append(l.CommonPrefixes, common{encode(group)}), group
			continue
		}
		o := s.mu.objects[k]
		l.Contents, last = append(l.Contents, content{encode(k), o.modified.Format("2006-01-02T15:04:05.000Z"), `"` + o.etag + `"`, len(o.data), "STANDARD"}), k
	}
	l.Prefix, l.Marker = encode(l.Prefix), encode(l.Marker)
	return answer(w, l)
}

func (s *Server) listUploads(w http.ResponseWriter, query url.Values) *refusal {
	l := uploads{Bucket: s.Bucket, Prefix: query.Get("prefix")}
	for id, u := range s.mu.uploads {
		if strings.HasPrefix(u.key, l.Prefix) {
			l.Upload = append(l.Upload, uploading{u.key, id, u.begun.UTC().Format(time.RFC3339)})
		}
	}
	return answer(w, l)
}

// keyOf is the key in the header that names the source of a copy: bucket/key, or host/key as COS's own clients write it.
func (s *Server) keyOf(source string) (string, bool) {
	decoded, err := url.PathUnescape(source)
	bucket, k, found := strings.Cut(strings.TrimPrefix(decoded, "/"), "/")
	bucket, _, _ = strings.Cut(bucket, ".")
	return k, err == nil && found && bucket == s.Bucket
}

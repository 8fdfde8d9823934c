package proxy

import (
	"encoding/base64"
	"encoding/xml"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"goosefs/internal/wire/clusterpb"
	"goosefs/roles/proxy/s3api"
)

const (
	metadataPrefix = "x-amz-meta-"
	maxMetadata    = 2 << 10 // bytes of names and values, as in S3
)

// keptHeaders are those that come back with an object, besides the user's metadata.
func keptHeaders() []string {
	return []string{"cache-control", "content-disposition", "content-encoding", "content-language", "content-type", "expires"}
}

// descriptionOf is what the headers of a request say of its object.
func descriptionOf(h http.Header) (*clusterpb.ObjectDescription, error) {
	d, size := &clusterpb.ObjectDescription{Headers: map[string][]byte{}, Put: true}, 0
	for name, values := range h {
		name, value := strings.ToLower(name), strings.Join(values, ",")
		if name == "content-encoding" {
			value = withoutChunked(value)
		}
		if own, is := strings.CutPrefix(name, metadataPrefix); is {
			d.Headers[strings.ToValidUTF8(name, "")], size = []byte(value), size+len(own)+len(value)
		} else if value != "" && slices.Contains(keptHeaders(), name) {
			d.Headers[name] = []byte(value)
		}
	}
	if size > maxMetadata {
		return nil, s3api.MetadataTooLarge.Errorf("The metadata has %d bytes, at most %d are allowed.", size, maxMetadata)
	}
	var err error
	d.Tags, err = tagsOf(h)
	return d, err
}

// withoutChunked is a Content-Encoding without the encoding that the proxy undoes.
func withoutChunked(encodings string) string {
	others := slices.DeleteFunc(strings.Split(encodings, ","), func(e string) bool { return strings.TrimSpace(e) == "aws-chunked" })
	return strings.TrimSpace(strings.Join(others, ","))
}

// checksumText is the checksum of a description as clients see it.
func checksumText(d *clusterpb.ObjectDescription) string {
	text := base64.StdEncoding.EncodeToString(d.GetChecksum())
	if d.GetComposite() {
		text += fmt.Sprint("-", d.GetParts())
	}
	return text
}

const (
	composite  = "COMPOSITE"
	fullObject = "FULL_OBJECT"
)

// checksumType is empty without an algorithm.
func checksumType(d *clusterpb.ObjectDescription) string {
	switch {
	case d.GetChecksumAlgorithm() == "":
		return ""
	case d.GetComposite():
		return composite
	}
	return fullObject
}

func setChecksum(h http.Header, d *clusterpb.ObjectDescription) {
	if a := s3api.Algorithm(d.GetChecksumAlgorithm()); a != "" {
		h.Set(a.Header(), checksumText(d))
		h.Set("X-Amz-Checksum-Type", checksumType(d))
	}
}

func setETag(h http.Header, d *clusterpb.ObjectDescription) {
	h["ETag"] = []string{quoted(d.GetEtag())} // some clients know no other spelling
}

// element is XML whose name is not fixed, such as ChecksumCRC32.
type element struct {
	XMLName xml.Name
	Text    string `xml:",chardata"`
}

const checksumElement = "Checksum"

// checksumOf is the checksum of a description in XML; nil if it has none.
func checksumOf(d *clusterpb.ObjectDescription) *element {
	if d.GetChecksumAlgorithm() == "" {
		return nil
	}
	return &element{xml.Name{Local: checksumElement + d.GetChecksumAlgorithm()}, checksumText(d)}
}

package s3store

import (
	"bytes"
	"cmp"
	"encoding/xml"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
)

// Listings of versions, of uploads and of ListObjects V1 continue at a marker, which is a key. The library unescapes it whenever the keys
// are escaped, but Ceph 16 escapes only the keys: "%3A" then skips keys, and "+" repeats them without end. So each marker is compared with
// the keys of its page before the library reads it.

// markedPage is the part of a page that decides where the next one begins.
type markedPage struct {
	XMLName                   xml.Name
	EncodingType              string
	IsTruncated               bool
	NextMarker, NextKeyMarker string
	NextVersionID             string      `xml:"NextVersionIdMarker"`
	NextGeneration            string      `xml:"NextGenerationMarker"`
	NextUploadID              string      `xml:"NextUploadIdMarker"`
	Others                    []pageEntry `xml:",any"`
}

// pageEntry is an object, a version, a delete marker, an upload or a common prefix. It may also be any other element.
type pageEntry struct {
	XMLName     xml.Name
	Key, Prefix string
	VersionID   string `xml:"VersionId"`
	Generation  string
	UploadID    string `xml:"UploadId"`

	ETag, StorageClass        string
	LastModified, DeletedTime string
	Size                      int64
	IsLatest                  bool
}

// UnmarshalXML implements [xml.Unmarshaler]. It does not look into an unknown element.
func (e *pageEntry) UnmarshalXML(d *xml.Decoder, start xml.StartElement) error {
	type fields pageEntry
	if e.XMLName = start.Name; !e.isEntry() {
		return d.Skip()
	}
	return d.DecodeElement((*fields)(e), &start)
}

func (e pageEntry) isEntry() bool {
	return slices.Contains([]string{"Contents", "Version", "DeleteMarker", "Upload", "CommonPrefixes"}, e.XMLName.Local)
}

// position is a key, with the id of one of its versions or uploads.
type position struct{ key, id string }

// entries returns the unescaped entries of a page, in its order.
func (p markedPage) entries() (all []position) {
	for _, e := range p.Others {
		key := e.Key + e.Prefix
		if plain, err := url.QueryUnescape(key); err == nil && p.EncodingType == "url" {
			key = plain
		}
		if key != "" {
			all = append(all, position{key, cmp.Or(e.VersionID, e.Generation, e.UploadID)})
		}
	}
	return all
}

// next returns where the next page begins. A marker that the store has left out is taken from the last entry.
func (p markedPage) next(entries []position) position {
	var keys, ids []string
	for _, e := range entries {
		keys = append(keys, e.key)
	}
	next := position{decodeMarker(p.NextMarker+p.NextKeyMarker, p.EncodingType == "url", keys), cmp.Or(p.NextVersionID, p.NextGeneration, p.NextUploadID)}
	if next.key == "" && len(entries) > 0 {
		return entries[len(entries)-1]
	}
	for _, e := range entries {
		if e.key == next.key {
			ids = append(ids, e.id)
		}
	}
	if next.id = decodeMarker(next.id, false, ids); next.id == "" && len(ids) > 0 {
		next.id = ids[len(ids)-1]
	}
	return next
}

// decodeMarker returns the decoding of a marker that is among the listed values; of several, the highest. Some stores append to the last
// key, or name the next one: then it is the decoding that shares the longest prefix with the highest value. In a tie, escaped decides.
func decodeMarker(marker string, escaped bool, listed []string) string {
	candidates := []string{marker}
	if once, err := url.QueryUnescape(marker); err == nil {
		if candidates = append(candidates, once); escaped {
			slices.Reverse(candidates)
		}
		withPlus, _ := url.PathUnescape(marker) // it accepts the same escapes
		candidates = append(candidates, withPlus)
		if twice, err := url.QueryUnescape(once); err == nil {
			candidates = append(candidates, twice)
		}
	}
	if len(listed) == 0 {
		return candidates[0]
	}
	if exact := slices.DeleteFunc(slices.Clone(candidates), func(c string) bool { return !slices.Contains(listed, c) }); len(exact) > 0 {
		return slices.Max(exact)
	}
	highest := slices.Max(listed)
	return slices.MaxFunc(candidates, func(a, b string) int { return sharedLength(a, highest) - sharedLength(b, highest) })
}

// sharedLength returns the length of the common prefix of two strings.
func sharedLength(a, b string) (n int) {
	for n < min(len(a), len(b)) && a[n] == b[n] {
		n++
	}
	return n
}

// correctMarkers replaces the body of a page with one whose markers the library decodes correctly.
func correctMarkers(query url.Values, answer *http.Response) {
	page, err := io.ReadAll(answer.Body)
	answer.Body.Close()
	if err == nil {
		page, err = withCorrectMarkers(query, page)
	}
	if answer.Body = io.NopCloser(bytes.NewReader(page)); err != nil {
		answer.Body = io.NopCloser(failedReader{err})
	}
}

// withCorrectMarkers appends the markers to a truncated page. Of two elements with one name, the library keeps the second.
func withCorrectMarkers(query url.Values, page []byte) ([]byte, error) {
	if bytes.Contains(page, []byte("<IsTruncated>false<")) {
		return page, nil
	}
	var p markedPage
	if err := xml.Unmarshal(page, &p); err != nil || !p.IsTruncated {
		return page, err
	}
	entries := p.entries()
	next := p.next(entries)
	escape := func(s string) string { return s }
	if p.EncodingType == "url" {
		escape = url.QueryEscape
	}
	var markers []byte
	switch {
	case query.Has("uploads"):
		markers = slices.Concat(xmlElement("NextKeyMarker", escape(next.key)), xmlElement("NextUploadIdMarker", escape(next.id)))
	case p.NextMarker != "": // it is optional: see [Store.List]
		markers = xmlElement("NextMarker", escape(next.key))
	}
	return slices.Insert(page, bytes.LastIndex(page, []byte("</")), markers...), nil
}

func xmlElement(name, text string) []byte {
	var escaped bytes.Buffer
	xml.Escape(&escaped, []byte(text))
	return fmt.Appendf(nil, "<%s>%s</%[1]s>", name, escaped.Bytes())
}

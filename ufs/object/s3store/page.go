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
	"strconv"
	"time"

	"goosefs/ufs/object/store"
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

// The background refresh lists every name that is in use again and again, and package xml takes most of that time. So the plain objects
// at the start of a page are read here. The library gets the page without them, and stays the judge of all that is unusual.

const (
	objectTag    = "<Contents>"
	largestPage  = 16 << 20 // bytes; the library reads a longer one alone
	objectLength = 256      // bytes in a page, about
)

// takeObjects appends the objects that [cutObjects] finds in an answer, and leaves the rest as its body.
func takeObjects(answer *http.Response, to []store.Object) []store.Object {
	page := bytes.NewBuffer(make([]byte, 0, min(max(answer.ContentLength, 0), largestPage)+bytes.MinRead))
	_, err := page.ReadFrom(io.LimitReader(answer.Body, largestPage))
	rest := io.MultiReader(page, answer.Body)
	switch {
	case err != nil:
		rest = io.MultiReader(page, failedReader{err})
	case page.Len() < largestPage:
		var left []byte
		to, left = cutObjects(page.Bytes(), to)
		rest = bytes.NewReader(left)
	}
	answer.Body = struct {
		io.Reader
		io.Closer
	}{rest, answer.Body}
	return to
}

type failedReader struct{ err error }

// Read implements io.Reader.
func (r failedReader) Read([]byte) (int, error) { return 0, r.err }

// cutObjects appends the leading objects of a page as the library would yield them, and returns the page without them. The last object
// always stays: the library goes on behind it, and it proves that the others were not in a comment or in another element.
func cutObjects(page []byte, to []store.Object) (objects []store.Object, rest []byte) {
	begin := bytes.Index(page, []byte(objectTag))
	if begin < 0 {
		return to, page
	}
	objects, left := slices.Grow(to, min(store.MaxKeys, len(page)/objectLength)), plainXML(page[begin:])
	for class := ""; ; {
		ahead := left
		o, ok := ahead.object(class)
		if next := ahead; !ok || !next.skip(objectTag) {
			break
		}
		objects, left, class = append(objects, o), ahead, o.StorageClass
	}
	if len(objects) == len(to) {
		return objects, page
	}
	rest = slices.Concat(page[:begin], left)
	var others struct {
		EncodingType string
		Contents     []struct{}
	}
	if xml.Unmarshal(rest, &others) != nil || len(others.Contents) != bytes.Count(rest, []byte(objectTag)) || bytes.Contains(page[:begin], []byte("<Contents")) {
		return to, page
	}
	for i := len(to); i < len(objects) && others.EncodingType == "url"; i++ {
		key, err := url.QueryUnescape(objects[i].Key)
		if err != nil {
			return to, page
		}
		objects[i].Key = key
	}
	return objects, rest
}

// plainXML is the unread part of a page. Its methods take only elements without attributes, whose text is printable ASCII.
type plainXML []byte

// skip consumes white space and a tag, if that comes next.
func (p *plainXML) skip(tag string) bool {
	rest := bytes.TrimLeft(*p, " \t\r\n")
	if len(rest) < len(tag) || string(rest[:len(tag)]) != tag {
		return false
	}
	*p = rest[len(tag):]
	return true
}

// object consumes one object. class is that of the one before, whose string it shares.
func (p *plainXML) object(class string) (o store.Object, ok bool) {
	for ok = p.skip(objectTag); ok && !p.skip("</Contents>"); {
		if p.skip("<Owner>") {
			for ok && !p.skip("</Owner>") {
				_, _, ok = p.element()
			}
			continue
		}
		var name, text []byte
		name, text, ok = p.element()
		ok = ok && setField(&o, name, text, class)
	}
	return o, ok
}

// setField reports whether an element of an object is known, and its text valid.
func setField(o *store.Object, name, text []byte, class string) (ok bool) {
	var err error
	switch string(name) {
	case "Key":
		o.Key = string(text)
	case "ETag":
		o.ETag = string(bytes.TrimSuffix(bytes.TrimPrefix(text, []byte(`"`)), []byte(`"`)))
	case "Size":
		o.Size, err = strconv.ParseInt(string(text), 10, 64)
	case "LastModified":
		err = o.LastModified.UnmarshalText(text)
		o.LastModified = o.LastModified.Truncate(time.Millisecond)
	case "StorageClass":
		if o.StorageClass = class; string(text) != class {
			o.StorageClass = string(text)
		}
	case "ChecksumAlgorithm", "ChecksumType", "Type": // nothing reads them from a listing
	default:
		return false
	}
	return err == nil
}

// element consumes an element that holds only text.
func (p *plainXML) element() (name, text []byte, ok bool) {
	if !p.skip("<") {
		return nil, nil, false
	}
	name, rest, _ := bytes.Cut(*p, []byte(">"))
	text, rest, _ = bytes.Cut(rest, []byte("</"))
	rest, closed := bytes.CutPrefix(rest, name)
	isNoLetter := func(c byte) bool { return c|0x20 < 'a' || c|0x20 > 'z' }
	if !closed || len(rest) == 0 || rest[0] != '>' || len(name) == 0 || slices.ContainsFunc(name, isNoLetter) {
		return nil, nil, false
	}
	*p = rest[1:]
	text, ok = unescaped(text)
	return name, text, ok
}

// unescaped returns text with its entities replaced. ok is false if it has anything but printable ASCII and the usual entities.
func unescaped(text []byte) (plain []byte, ok bool) {
	if slices.ContainsFunc(text, func(c byte) bool { return c < ' ' || c > '~' || c == '<' || c == '>' }) {
		return nil, false
	}
	if bytes.IndexByte(text, '&') < 0 {
		return text, true
	}
	plain = make([]byte, 0, len(text))
	for {
		before, after, found := bytes.Cut(text, []byte("&"))
		if plain = append(plain, before...); !found {
			return plain, true
		}
		entity, after, found := bytes.Cut(after, []byte(";"))
		i := slices.Index([]string{"quot", "#34", "amp", "lt", "gt", "apos", "#39"}, string(entity))
		if !found || i < 0 {
			return nil, false
		}
		plain, text = append(plain, `""&<>''`[i]), after
	}
}

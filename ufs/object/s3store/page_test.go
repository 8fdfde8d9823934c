package s3store

import (
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"testing"
	"testing/iotest"

	"goosefs/ufs/object/store"

	"github.com/minio/minio-go/v7"
)

func TestAmbiguousMarkers(t *testing.T) {
	for _, c := range []struct {
		marker, want string
		listed       []string
	}{
		{"a+b", "a+b", []string{"a b", "a+b"}},
		{"a%3A", "a:", []string{"a%3A", "a:"}},
		{"a%3A2", "a%3A2", []string{"a%3A1"}},
		{"dG9rZW4%3D", "dG9rZW4=", []string{"a"}},
		{"a%3A", "a:", nil},
	} {
		if got := decodeMarker(c.marker, true, c.listed); got != c.want {
			t.Errorf("%q after %q is %q, want %q", c.marker, c.listed, got, c.want)
		}
	}
}

func objectXML(key, more string) string {
	return "<Contents><Key>" + key + "</Key><LastModified>2026-01-02T03:04:05.678901Z</LastModified><ETag>&quot;9b2cf535&#34;</ETag>" +
		"<Size>12</Size><StorageClass>STANDARD</StorageClass>" + more + "</Contents>"
}

func pageXML(parts ...string) string {
	return `<?xml version="1.0" encoding="UTF-8"?><ListBucketResult xmlns="http://s3.amazonaws.com/doc/2006-03-01/"><Name>b</Name>` +
		strings.Join(parts, "") + "<IsTruncated>false</IsTruncated></ListBucketResult>"
}

type onePageStore string

func (page onePageStore) RoundTrip(r *http.Request) (*http.Response, error) {
	return &http.Response{StatusCode: http.StatusOK, Header: http.Header{}, Body: io.NopCloser(strings.NewReader(string(page))), Request: r}, nil
}

// byTheLibrary appends what the library finds in a page to objects, and describes them; nil if it fails.
func byTheLibrary(t *testing.T, objects []store.Object, page string) []string {
	client, err := minio.New("store.invalid", &minio.Options{Transport: onePageStore(page), Region: "r", MaxRetries: 1})
	if err != nil {
		t.Fatal(err)
	}
	described := []string{}
	for o := range client.ListObjectsIter(t.Context(), "bucket", minio.ListObjectsOptions{}) {
		if o.Err != nil {
			return nil
		}
		objects = append(objects, listedObject(o))
	}
	for _, o := range objects {
		described = append(described, fmt.Sprintf("%#v", o))
	}
	return described
}

func checkCut(t *testing.T, page string) (cut int) {
	t.Helper()
	objects, rest := cutObjects([]byte(page), nil)
	got, want := byTheLibrary(t, objects, string(rest)), byTheLibrary(t, nil, page)
	if !slices.Equal(got, want) || (got == nil) != (want == nil) {
		t.Fatalf("the page %s\n has %q,\nwant %q", page, got, want)
	}
	return len(objects)
}

const urlEncoded = "<EncodingType>url</EncodingType>"

func TestCutObjects(t *testing.T) {
	a, b, c := objectXML("a", ""), objectXML("b+%2B%C3%A4", ""), objectXML("c", "")
	for name, test := range map[string]struct {
		page string
		cut  int
	}{
		"empty":                 {pageXML(), 0},
		"the last stays":        {pageXML(a, b, c), 2},
		"encoded":               {pageXML(a, b, c, urlEncoded), 2},
		"wrongly encoded":       {pageXML(urlEncoded, objectXML("50%", ""), c), 0},
		"white space":           {pageXML("\n ", strings.ReplaceAll(a, "><", ">\r\n\t<"), "\n", c), 1},
		"entities":              {pageXML(objectXML("&lt;&amp;amp;&gt;&apos;&#39;", ""), c), 1},
		"another entity":        {pageXML(a, objectXML("&#x41;", ""), c), 1},
		"not ASCII":             {pageXML(a, objectXML("ä", ""), c), 1},
		"owner and checksums":   {pageXML(objectXML("a", "<Owner><ID>1</ID></Owner><ChecksumType>FULL_OBJECT</ChecksumType>"), c), 1},
		"being restored":        {pageXML(a, objectXML("b", "<RestoreStatus><IsRestoreInProgress>true</IsRestoreInProgress></RestoreStatus>"), c), 1},
		"prefixes between":      {pageXML(a, b, "<CommonPrefixes><Prefix>b/</Prefix></CommonPrefixes>", c), 1},
		"in a comment":          {pageXML("<!--", a, b, "-->", c), 0},
		"in another element":    {pageXML("<Other>", a, b, "</Other>", c), 0},
		"behind another object": {pageXML(strings.Replace(a, "<Contents>", "<Contents >", 1), b, c), 0},
		"cut short":             {pageXML(a, b, c)[:600], 0},
	} {
		if cut := checkCut(t, test.page); cut != test.cut {
			t.Errorf("%s: %d objects were cut, want %d", name, cut, test.cut)
		}
	}
}

func TestCutObjectsOfDamagedPages(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 1))
	pieces := []string{"", "<", ">", "/", "&", ";", " ", "\r", "%", `"`, "\x00", "\xff", "<!--", "-->", "<Contents>", "</Contents>", "<Key>x</Key>", "<Owner>", "9"}
	for range 3000 {
		page := pageXML(objectXML("a%20", "<Owner><ID>1</ID></Owner>"), objectXML("b&amp;", ""), objectXML("c", ""), urlEncoded)
		for range 1 + random.IntN(2) {
			at := random.IntN(len(page) - 2)
			page = page[:at] + pieces[random.IntN(len(pieces))] + page[at+random.IntN(2):]
		}
		checkCut(t, page)
	}
}

func TestBrokenPageKeepsItsError(t *testing.T) {
	page, broken := pageXML(objectXML("a", ""), objectXML("b", "")), errors.New("broken")
	answer := &http.Response{Body: io.NopCloser(io.MultiReader(strings.NewReader(page), iotest.ErrReader(broken)))}
	objects := takeObjects(answer, nil)
	if body, err := io.ReadAll(answer.Body); len(objects) > 0 || string(body) != page || err != broken {
		t.Errorf("%d objects, and the body %q, %v", len(objects), body, err)
	}
}

func TestLongPageStaysWhole(t *testing.T) {
	page := pageXML(objectXML("a", ""), objectXML("b", ""), strings.Repeat(" ", largestPage))
	answer := &http.Response{Body: io.NopCloser(strings.NewReader(page))}
	objects := takeObjects(answer, nil)
	if body, err := io.ReadAll(answer.Body); len(objects) > 0 || string(body) != page || err != nil {
		t.Errorf("%d objects, and a body of %d bytes, %v", len(objects), len(body), err)
	}
}

package proxy

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"net/url"
	"os"
	"path"
	"slices"
	"strings"
	"testing"

	"goosefs/internal/client"
	"goosefs/test/rolestest"
)

// listed is what S3 lists of sorted keys.
func listed(keys []string, prefix, delimiter, after string) (all []string) {
	for _, key := range keys {
		rest, has := strings.CutPrefix(key, prefix)
		if head, _, common := strings.Cut(rest, delimiter); common && delimiter != "" {
			key = prefix + head + delimiter
		}
		if has && key > after {
			all = append(all, key)
		}
	}
	return slices.Compact(all)
}

// The names are those that a file system sorts otherwise than S3: "a-" is between the directory "a" and its files.
func TestListingsAreThoseOfS3(t *testing.T) {
	s, random := start(t, rolestest.Options{}), rand.New(rand.NewPCG(27, 1))
	text := func(most int, letters ...string) (text string) {
		for range random.IntN(most + 1) {
			text += letters[random.IntN(len(letters))]
		}
		return text
	}
	for range 120 {
		key := path.Clean("a" + text(7, "a", "-", " ", "ä", "/a", "/-"))
		if os.MkdirAll(s.stored(path.Dir(key)), 0o755) == nil {
			os.WriteFile(s.stored(key), nil, 0o644) // a directory may have the name
		}
	}
	for i := range 300 { // more than the masters read at once
		s.must(os.WriteFile(s.stored(fmt.Sprintf("w%d-%d", i/140, i)), nil, 0o644))
	}
	s.must(os.Mkdir(s.stored("a-empty"), 0o755))
	s.do("PUT /bkt/a-made/", "").ok()
	s.do("PUT /bkt/a-made/k", "").ok()
	s.must(s.fs.Symlink(t.Context(), "w0-0", "/bkt/a-link", client.SymlinkOptions{}))
	keys := slices.DeleteFunc(slices.Sorted(maps.Keys(s.store())), func(key string) bool {
		return key == "a-link" || strings.HasSuffix(key, "/") && key != "a-empty/" && key != "a-made/"
	})
	found := 0
	for i := range 150 {
		some := keys[random.IntN(len(keys)-290)]
		prefix, after := string([]rune(some)[:random.IntN(min(5, len([]rune(some)))+1)]), text(1, some+text(2, "/", "-"), "a"+text(4, "a", "-", "/"))
		delimiter, limit := text(1, "/", "/", "-", "a/"), 2+random.IntN(60)
		if i < 2 {
			prefix, after, delimiter = []string{"", "a-made/"}[i], "", ""
		}
		form := [][3]string{{"marker", "NextMarker", "marker"}, {"start-after", "NextContinuationToken", "continuation-token"}, {"key-marker", "NextKeyMarker", "key-marker"}}[i%3]
		query := url.Values{"prefix": {prefix}, "delimiter": {delimiter}, "max-keys": {fmt.Sprint(limit)}, form[0]: {after}}
		var got []string
		for more := true; more; {
			a := s.do("GET /bkt?"+[]string{"", "list-type=2&", "versions&"}[i%3]+query.Encode(), "").ok()
			page := slices.Sorted(slices.Values(a.texts("Key", "Prefix")[1:]))
			if more = a.text("IsTruncated") == "true"; len(page) > limit || more && len(page) < limit || !slices.IsSorted(a.texts("Key")) {
				t.Fatalf("%v: a page of %q", query, page)
			}
			got = append(got, page...)
			query.Set(form[2], a.text(form[1]))
		}
		if want := listed(keys, prefix, delimiter, after); !slices.Equal(got, want) {
			t.Fatalf("%v after %q:\n%q, want\n%q", query, after, got, want)
		}
		found += min(len(got), 1)
	}
	if found < 50 {
		t.Errorf("only %d listings had anything", found)
	}
	for _, query := range []string{"max-keys=0", "prefix=a//", "prefix=../", "prefix=w0-0/", "prefix=" + strings.Repeat("a/", 3000)} {
		if a := s.do("GET /bkt?"+query, "").ok(); a.text("Key") != "" {
			t.Errorf("%.20s: %s", query, a.body)
		}
	}
	s.do("PUT /bkt/z/%C3%A4%20+", "").ok()
	if got := s.do("GET /bkt?prefix=z&encoding-type=url", "").text("Key"); got != "z/%C3%A4%20%2B" {
		t.Errorf("encoded: %s", got)
	}
}

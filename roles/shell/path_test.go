package shell

import (
	"reflect"
	"strings"
	"testing"
)

func TestCleanPath(t *testing.T) {
	for text, want := range map[string]string{
		"/a/b/":                        "/a/b",
		"gfs://127.0.0.1:9200/d/f":     "/d/f",
		"gfs://m1:9200,m2:9200/d//f/":  "/d/f",
		"GFS://m1/d":                   "/d",
		"gfs:///d":                     "/d",
		"gfs://m1:9200":                "/",
		"goosefs://m1:9200/a b":        "/a b",
		"alluxio://zk@z1:2181,z2/d":    "/d",
		"https://example.org/d":        "",
		"cosn://bucket/d":              "",
		"d":                            "",
		"/d/gfs://a":                   "/d/gfs:/a",
		"gfs://m1:9200/d/../../../etc": "/etc",
	} {
		if got, err := cleanPath(text); got != want || (err == nil) != (want != "") {
			t.Errorf("%s: %q, %v; want %q", text, got, err, want)
		}
	}
}

func TestFits(t *testing.T) {
	fit := func(pattern string) (names []string) {
		for _, name := range []string{"a", "ab", "abc", "a*c", "b", "aXbXc"} {
			if fits(pattern, name) {
				names = append(names, name)
			}
		}
		return names
	}
	for pattern, want := range map[string]string{
		"*": "a ab abc a*c b aXbXc", "a*": "a ab abc a*c aXbXc", "*c": "abc a*c aXbXc", "a*c": "abc a*c aXbXc", `a\*c`: "a*c",
		"*b*": "ab abc b aXbXc", "ab": "ab", "a**": "a ab abc a*c aXbXc", "*X*X*": "aXbXc", "ab*b": "", `*\**`: "a*c",
	} {
		if got := fit(pattern); !reflect.DeepEqual(got, strings.Fields(want)) && len(got)+len(want) > 0 {
			t.Errorf("%s fits %q, want %q", pattern, got, want)
		}
	}
}

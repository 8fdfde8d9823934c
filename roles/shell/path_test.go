package shell

import "testing"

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

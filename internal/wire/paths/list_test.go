package paths

import (
	"errors"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
)

func decoded(list []byte, root string) (paths []string, err error) {
	for p, err := range DecodeList(string(list), root) {
		if err != nil {
			return nil, err
		}
		paths = append(paths, p)
	}
	return paths, nil
}

func TestRoundTrip(t *testing.T) {
	long := "/d/" + strings.Repeat("x", 300)
	paths := Normalize([]string{"/d/a.b", "/d/a/z", "/d//c/", "/d/c/1", "/d/a/z", "/d/cc", long + "2", long + "1"})
	list, _ := EncodeList(paths)
	got, err := decoded(list, "/d")
	if want := []string{"/d/a/z", "/d/a.b", "/d/c", "/d/cc", long + "1", long + "2"}; !slices.Equal(got, want) || Root(paths) != "/d" {
		t.Errorf("%q below %s: %v", got, Root(paths), err)
	}
	if _, err := decoded(list[:len(list)/2], "/"); err == nil {
		t.Error("half a list is accepted")
	}
	for _, bad := range [][]string{{"/d/b", "/d/a"}, {"/d/a", "/d/a/b"}, {"/d/../e"}, {"/dd"}, {"d"}} {
		list, _ := EncodeList(bad)
		if _, err := decoded(list, "/d"); err == nil {
			t.Errorf("%q is accepted", bad)
		}
	}
	noise := make([]byte, MaxListBytes)
	_, _ = rand.NewChaCha8([32]byte{}).Read(noise)
	if _, err := EncodeList([]string{string(noise)}); err != ErrListTooLong {
		t.Errorf("a long list: %v", err)
	}
}

func TestParse(t *testing.T) {
	p := ListParser{
		Resolve: func(entry string) (string, error) {
			if !strings.HasPrefix(entry, "/") {
				return "", errors.New("relative")
			}
			return entry, nil
		},
		Exists:  func(path string) bool { return slices.Contains([]string{"/a", "/b", "/a,1", "/c d", "/e "}, path) },
		Skipped: func(int, string) {},
	}
	for text, want := range map[string]string{
		"/a\r\n\r\n# note\r\n /b \r\n":           "/a|/b",
		"/a\r/b":                                 "/a|/b",
		"/a\x00/b\x00":                           "/a|/b",
		"\"/a\"\n'/c d'":                         "/a|/c d",
		"/a,1\n/c d\n/e ":                        "/a,1|/c d|/e ",
		"path,label\n/a,1\n\"/a,1\",2\n,\n/b,3":  "/a|/a,1|/b",
		"My list\nid;file\n1;/a\n2;/c d":         "/a|/c d",
		"/a\t7\n/c d\t8":                         "/a|/c d",
		"/a 7\n/b  8":                            "/a|/b",
		"\\a\n\\b":                               "/a|/b",
		"[\"\\/a\",\n \"/b\"]":                   "/a|/b",
		`{"n":1,"f":"/a"}` + "\n" + `{"f":"/b"}`: "/a|/b",
		"/gone\n/a":                              "/gone|/a",
		"x/y\n/a":                                "line 1: relative",
		"/a\n\nb":                                "line 3: relative",
		"/a\n/\xe9":                              "line 2 is not UTF-8",
	} {
		paths, err := p.Parse(text)
		got := strings.Join(paths, "|")
		if err != nil {
			got, _, _ = strings.Cut(err.Error(), ";")
		}
		if got != want {
			t.Errorf("%q: %q, want %q", text, got, want)
		}
	}
}

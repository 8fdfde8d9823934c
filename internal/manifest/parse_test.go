package manifest

import (
	"strings"
	"testing"
)

func TestPlainLine(t *testing.T) {
	for line, want := range map[string]string{
		"\u00A0\u00A0replicas:\u00A03\u00A0":             "  replicas: 3 ",
		"\u3000-\u00A0name: a":                           " - name: a",
		"– mountPoint: “https://h/a b”":                  `- mountPoint: "https://h/a b"`,
		"high: “0.8”  # a ‘watermark’":                   `high: "0.8"  # a ‘watermark’`,
		`low: "0.7”`:                                     `low: "0.7"`,
		"low: ‘0.7’\r":                                   "low: '0.7'\r",
		"{path: “/a,/b”, quota: „2G“}":                   `{path: "/a,/b", quota: "2G"}`,
		"{a:\u00A0b,\u00A0c:\u00A0d\u00A0}":              "{a: b, c: d }",
		"“name”: x":                                      `"name": x`,
		"\u200Bname: x\u200B":                            "name: x",
		"path: /mnt/My\u00A0Disk":                        "path: /mnt/My\u00A0Disk",
		"path: \"/mnt/My\u00A0Disk\u00A0\"":              "path: \"/mnt/My\u00A0Disk\u00A0\"",
		"note: the “best” one":                           "note: the “best” one",
		"note: “best” of all":                            "note: “best” of all",
		`note: "the “best” one"`:                         `note: "the “best” one"`,
		`note: 'it''s “so”'`:                             `note: 'it''s “so”'`,
		"note: “say \"a\"”":                              `note: "say \"a\""`,
		"a: b#c\u00A0d":                                  "a: b#c\u00A0d",
		"\ta: b":                                         "\ta: b",
		"# \xe9":                                         "# ?",
		"a: b # \xd6\xf7":                                "a: b # ?",
		"image: x:y-1–2":                                 "image: x:y-1–2",
		"--- # next":                                     "--- # next",
		"":                                               "",
		strings.Repeat("[“", 9) + "x":                    strings.Repeat("[“", 9) + "x",
		"args: [\"--fuse-opts=ro,allow_other\", '-D a']": "args: [\"--fuse-opts=ro,allow_other\", '-D a']",
	} {
		if got, ok := plainLine(line); got != want || !ok {
			t.Errorf("%q became\n%q, want\n%q", line, got, want)
		}
	}
	for _, line := range []string{"a: \xe9", "a: \"\xe9\"", "\xe9: b # c", "a: b#\xe9"} {
		if _, ok := plainLine(line); ok {
			t.Errorf("%q passes", line)
		}
	}
}

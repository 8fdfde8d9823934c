package metastore

import "testing"

func TestWithheldFilesInTheLog(t *testing.T) {
	for script, want := range map[string]string{
		"write a; extend a; rm old":                          "remove old@v0",
		"write a; release a":                                 "put a",
		"write a; close a; touch _SUCCESS; release a":        "put a, [put _SUCCESS]",
		"write a; close a; touch _SUCCESS; stay a":           "put _SUCCESS",
		"write a; close a; claim a; extend a":                "",
		"write a; release a; extend a":                       "put a",
		"write old":                                          "",
		"write old; release old":                             "put old@v0",
		"write old; rm old":                                  "remove old@v0",
		"write a; mv a old; release old":                     "put old@v0",
		"write a; close a; mv a old; stay old; release old":  "put old@v0",
		"write old; close old; mv old a; stay a":             "put a from old@v0",
		"put a; write a; close a; stay a":                    "put a",
		"put a; write a; close a; release a":                 "put a",
		"put a; write a; settle a v1; release a":             "put a@v1",
		"write d/a; mv d e; settle e; settle e; release e/a": "put e/a",
	} {
		t.Run(script, func(t *testing.T) {
			s := newLogScene(t)
			s.must(RaiseFormat{Format: withholdingFormat})
			if s.run(script); s.String() != want {
				t.Errorf("the log has %q, want %q", s, want)
			}
		})
	}
}

// The put of a withheld file that has replaced an open one waits for that to be cached, as a rename does.
func TestWithheldFileKeepsAnOpenOne(t *testing.T) {
	s := newLogScene(t)
	s.must(RaiseFormat{Format: withholdingFormat})
	s.run("write a")
	s.must(Rename{Header: s.h, Src: "/a", Dst: "/old", Replace: true, Retention: Retention{Retain: true}})
	if s.run("extend old; release old"); len(s.Endangered(s.first("old"))) != 1 {
		t.Errorf("%+v endangers no open file", s.first("old"))
	}
}

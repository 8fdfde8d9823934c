package metastore

import "testing"

func TestAbandonedPuts(t *testing.T) {
	for script, want := range map[string]string{
		"large a; claim a; abandon a":                                          "put a",
		"large a; claim a; rm a; abandon a":                                    "",
		"large a; claim a; rm a; touch _SUCCESS; abandon a":                    "put _SUCCESS",
		"large old; claim old; rm old; abandon old":                            "remove old@v0",
		"large old; claim old; large old; abandon old":                         "put old@v0",
		"large d/old; claim d/old; rm d; abandon d/old":                        "tree d",
		"large a; claim a; put small; rm a; abandon a":                         "put small",
		"large a; claim a; mv a b; abandon a":                                  "put a, [move b from a]",
		"large a; large b; claim a; claim b; rm a; rm b; abandon a; abandon b": "",
		// Checkpoints that rotate must arrive.
		"large a; claim a; large b; rm a; abandon a":       "put a, put b, [remove a]",
		"large a; claim a; rm old; put b; rm a; abandon a": "put a, [remove old@v0], put b, [remove a]",
	} {
		s := newLogScene(t)
		if s.run(script); s.String() != want {
			t.Errorf("%s: the log is %q, want %q", script, s, want)
		}
	}
}

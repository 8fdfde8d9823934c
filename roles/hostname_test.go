package roles

import (
	"strings"
	"testing"
)

func TestMasterFindsItself(t *testing.T) {
	for _, c := range []struct{ own, local, want, fails string }{
		{own: "M2", local: "m1 m2", want: "m2"},
		{own: "node7", local: "m3", want: "m3"},
		{own: "node7", fails: "none of m1, m2, m3 is its host name (node7)"},
		{own: "node7", local: "m1 m3", fails: "(m1, m3); say which one this is with --hostname"},
	} {
		got, err := findSelf([]string{"m1", "m2", "m3"}, c.own, func(host string) bool { return strings.Contains(c.local, host) })
		if got != c.want || (err != nil) != (c.fails != "") || err != nil && !strings.Contains(err.Error(), c.fails) {
			t.Errorf("%+v: got %q, %v", c, got, err)
		}
	}
}

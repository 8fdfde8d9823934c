package limit

import (
	"strings"
	"syscall"
	"testing"

	"goosefs/ufs"
)

func TestRead(t *testing.T) {
	for _, test := range []struct {
		given map[string]string
		want  Limits
		says  string
	}{
		{nil, Limits{}, ""},
		{map[string]string{"c.max": "5", requests: "0.5", bytes: "100MB"}, Limits{0.5, 5, 100 << 20}, ""},
		{map[string]string{"c.other": "5"}, Limits{Connections: 5}, ""},
		{map[string]string{anyConnections: "5", "c.max": "6"}, Limits{Connections: 6}, ""},
		{map[string]string{"c.max": "0"}, Limits{}, "option c.max=0: want a number above 0"},
		{map[string]string{requests: "NaN"}, Limits{}, requests + "=NaN"},
		{map[string]string{requests: "many"}, Limits{}, requests + "=many"},
		{map[string]string{bytes: "fast"}, Limits{}, bytes + "=fast"},
		{map[string]string{bytes: "0"}, Limits{}, bytes + "=0"},
	} {
		got, err := Read(Options("", "c.max", "c.other").Pick(test.given), "c.max")
		if got != test.want || (err == nil) != (test.says == "") || err != nil && (!strings.Contains(err.Error(), test.says) || ufs.Errno(err) != syscall.EINVAL) {
			t.Errorf("%v: %+v, %v", test.given, got, err)
		}
	}
}

package link

import (
	"strings"
	"syscall"
	"testing"

	"goosefs/ufs"
)

func TestRead(t *testing.T) {
	for _, test := range []struct {
		given map[string]string
		want  MountLimits
		says  string
	}{
		{nil, MountLimits{}, ""},
		{map[string]string{"c.max": "5", requestLimit: "0.5", bytes: "100MB"}, MountLimits{0.5, 5, 100 << 20}, ""},
		{map[string]string{"c.other": "5"}, MountLimits{Connections: 5}, ""},
		{map[string]string{anyConnections: "5", "c.max": "6"}, MountLimits{Connections: 6}, ""},
		{map[string]string{"c.max": "0"}, MountLimits{}, "option c.max=0: want a number above 0"},
		{map[string]string{requestLimit: "NaN"}, MountLimits{}, requestLimit + "=NaN"},
		{map[string]string{requestLimit: "many"}, MountLimits{}, requestLimit + "=many"},
		{map[string]string{bytes: "fast"}, MountLimits{}, bytes + "=fast"},
		{map[string]string{bytes: "0"}, MountLimits{}, bytes + "=0"},
	} {
		got, err := ReadLimits(LimitOptions("", "c.max", "c.other").Pick(test.given), "c.max")
		if got != test.want || (err == nil) != (test.says == "") || err != nil && (!strings.Contains(err.Error(), test.says) || ufs.Errno(err) != syscall.EINVAL) {
			t.Errorf("%v: %+v, %v", test.given, got, err)
		}
	}
}

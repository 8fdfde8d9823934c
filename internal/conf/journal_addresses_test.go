package conf

import (
	"strings"
	"testing"
)

func TestJournalAddressesFollowTheMasters(t *testing.T) {
	for properties, want := range map[string]string{
		"rpc.addresses=a:1,b:1 hostname=b":              "a:9202 b:9202",
		"rpc.addresses=a:1,b:1 embedded.journal.port=2": "a:2 b:2",
		"rpc.addresses=a:1,b:1 hostname=c":              "c:9202",
		"rpc.addresses=a:1,b:1 bind.host=0.0.0.0":       "localhost:9202",
		"rpc.addresses=a:1,a:2 hostname=a":              "a:9202",
		"rpc.addresses=a:1":                             "localhost:9202",
	} {
		in := Input{Env: func(string) string { return "" }, EtcDir: t.TempDir()}
		for _, p := range strings.Fields(properties) {
			in.Args = append(in.Args, "goosefs.master."+p)
		}
		c, _, err := Load(in)
		if err != nil {
			t.Fatal(err)
		}
		if got := strings.Join(c.JournalAddresses(), " "); got != want {
			t.Errorf("%s: %s, want %s", properties, got, want)
		}
	}
}

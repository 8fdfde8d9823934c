package shell

import (
	"strings"
	"testing"
)

func TestOpenings(t *testing.T) {
	const named = "security.unverified.networks=10.1.0.0/16 "
	for _, c := range []struct{ address, properties, want string }{
		{"w:1", "", ""},
		{"w:1", "security.tls.mode=REQUIRED", ""},
		{"w:1", "security.tls.mode=optional", "TLS"},
		{"w:1", named + "security.authorization.permission.enabled=false", "Callers Permissions"},
		{"127.0.0.1:1", named, ""},
		{"w:1", named + "network.hosts=m=10.0.0.1,w=127.3.0.2", ""},
		{"w:1", named + "worker.bind.host=localhost", ""},
		{"localhost:1", named + "worker.bind.host=0.0.0.0", "Callers"},
	} {
		properties := map[string]string{}
		for _, p := range strings.Fields(c.properties) {
			name, value, _ := strings.Cut(p, "=")
			properties["goosefs."+name] = value
		}
		var got []string
		for _, o := range openingsOf(process{"worker", c.address}, properties) {
			got = append(got, strings.Fields(o.problem)[0])
		}
		if strings.Join(got, " ") != c.want {
			t.Errorf("%s with %s: %v, want %s", c.address, c.properties, got, c.want)
		}
	}
}

package shell

import (
	"strings"
	"testing"
)

func TestOpenings(t *testing.T) {
	const secured = "security.tls.mode=REQUIRED security.authorization.permission.enabled=true "
	for _, c := range []struct{ address, properties, want string }{
		{"w:1", "", "There Permissions"},
		{"127.0.0.1:1", "", ""},
		{"w:1", "network.hosts=m=10.0.0.1,w=127.3.0.2", ""},
		{"w:1", "worker.bind.host=localhost", ""},
		{"localhost:1", "worker.bind.host=0.0.0.0", "There Permissions"},
		{"w:1", secured, ""},
		{"127.0.0.1:1", "security.authentication.kernel.enabled=false", "Users"},
		{"w:1", secured + "security.tls.mode=optional", "TLS"},
		{"w:1", secured + "security.unverified.networks=10.1.0.0/16", "Callers"},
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

func TestRemedyForAJoinedClusterWithoutPermissions(t *testing.T) {
	found := openingsOf(process{"master", "m:1"}, map[string]string{"goosefs.security.tls.mode": "REQUIRED", "goosefs.security.token.file": "/etc/goosefs/token"})
	if len(found) != 1 || !strings.Contains(found[0].problem, "any user of a joined host") || !strings.Contains(found[0].remedy, "goosefs join") {
		t.Errorf("%+v", found)
	}
}

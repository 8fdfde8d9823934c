package plan

import (
	"strings"
	"testing"

	"goosefs/internal/conf"

	corev1 "k8s.io/api/core/v1"
)

func TestSecurityProperties(t *testing.T) {
	for _, c := range []struct {
		properties  string
		uncertified bool
		want, lacks string
	}{
		{"", false, "tls.mode=REQUIRED", "unverified"},
		{"", false, "kernel.enabled=false", "login.required"},
		{"goosefs.security.tls.mode: optional", false, "tls.mode=REQUIRED", "OPTIONAL"},
		{`goosefs.security.tls.mode: "OFF"`, false, "tls.mode=REQUIRED", "OFF"},
		{"goosefs.security.tls.mode: REQUIRED", true, "login.required=true", "tls.mode"},
		{"goosefs.security.unverified.networks: 10.1.0.0/16", false, "unverified.networks=10.1.0.0/16", "0.0.0.0/0"},
	} {
		cluster, _ := planned(t, `mounts: [{name: b, mountPoint: "s3://bucket/"}]`, "properties: {"+c.properties+"}")
		cluster.Isolated, cluster.Uncertified, cluster.PlainMasters = true, c.uncertified, c.uncertified
		objects, err := cluster.Processes()
		if err != nil {
			t.Fatal(err)
		}
		if site := objects[0].(*corev1.ConfigMap).Data[conf.SiteFile]; !strings.Contains(site, c.want) || strings.Contains(site, c.lacks) {
			t.Errorf("%+v:\n%s", c, site)
		}
		for _, o := range objects {
			if template := TemplateOf(o); template != nil && !HasCertificate(&corev1.Pod{Spec: template.Spec}) {
				t.Errorf("%+v: %s has no certificate", c, o.GetName())
			}
		}
	}
}

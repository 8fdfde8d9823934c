package defaults

import (
	"fmt"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/yaml"
)

func TestResources(t *testing.T) {
	const (
		quota  = `quotas: [{spec: {hard: {limits.cpu: 8, limits.memory: 8Gi}}}]`
		ranges = `ranges: [{spec: {limits: [{defaultRequest: {cpu: 100m, memory: 128Mi}, default: {cpu: 1, memory: 256Mi}}]}}]`
		capped = `ranges: [{spec: {limits: [{defaultRequest: {memory: 1Gi}, default: {memory: 1Gi}, max: {memory: 1Gi}}]}}]`
	)
	for _, c := range []struct {
		name, environment, given string
		tiers                    int64  // MiB
		want                     string // requests, limits and room
	}{
		{"nothing", "", "", 0, "20m 64Mi, 0 0, 0"},
		{"a tier", "", "", 512, "20m 576Mi, 0 0, 512"},
		{"Fluid's limit", "", "requests: {cpu: 300m}, limits: {memory: 256Mi}", 512, "300m 768Mi, 0 768Mi, 512"},
		{"a request", "", "requests: {memory: 100Mi}, limits: {memory: 256Mi}", 512, "20m 100Mi, 0 768Mi, 512"},
		{"limits below the table", "", "limits: {cpu: 5m, memory: 48Mi}", 0, "0 0, 5m 48Mi, 0"},
		{"a quota of limits", quota, "requests: {memory: 2Gi}", 0, "20m 2Gi, 500m 2Gi, 0"},
		{"a quota and a tier", quota, "", 512, "20m 576Mi, 500m 1Gi, 512"},
		{"a range", ranges + "," + quota, "", 0, "0 0, 0 0, 0"},
		{"a range and a tier", ranges, "", 512, "0 640Mi, 0 768Mi, 512"},
		{"a maximum", capped, "", 1024, "20m 1Gi, 0 1Gi, 512"},
		{"a limit and a maximum", capped, "limits: {memory: 256Mi}", 1024, "20m 1Gi, 0 1Gi, 768"},
	} {
		var e Environment
		var given corev1.ResourceRequirements
		if yaml.UnmarshalStrict([]byte("{"+c.environment+"}"), &e) != nil || yaml.UnmarshalStrict([]byte("{"+c.given+"}"), &given) != nil {
			t.Fatal(c.name)
		}
		before := given.String()
		r, room := e.Resources(Worker, given, c.tiers<<20)
		got := fmt.Sprintf("%s %s, %s %s, %d", r.Requests.Cpu(), r.Requests.Memory(), r.Limits.Cpu(), r.Limits.Memory(), room>>20)
		if got != c.want || given.String() != before {
			t.Errorf("%s: got %s, want %s; the user's are %s", c.name, got, c.want, &given)
		}
	}
}

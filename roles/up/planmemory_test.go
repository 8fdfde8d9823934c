package up

import (
	"slices"
	"testing"
)

func TestPodsShareTheMemory(t *testing.T) {
	for _, c := range []struct {
		quota int64
		want  []string
		notes int
	}{
		{5e8, []string{"100000000", "800000000", "800000000", "1GB"}, 0},
		{1e9, []string{"100000000", "1300000000", "1300000000", "1GB"}, 1},
	} {
		b := builder{settings: settings{memory: 2e9, inMemory: func(path string) bool { return path == "/shm" }}}
		b.plan.tiers = []tier{{alias: "MEM", paths: []string{"/shm", "/disk"}, quotas: []int64{c.quota, 7e9}}}
		for _, role := range []Role{RoleMaster, RoleWorker, RoleWorker, RoleFuse} {
			b.plan.Pods = append(b.plan.Pods, Pod{Role: role, Properties: map[string]string{}})
		}
		b.plan.Pods[3].Properties[memoryProperty] = "1GB"
		b.divideMemory()
		var got []string
		for _, pod := range b.plan.Pods {
			got = append(got, pod.Properties[memoryProperty])
		}
		if !slices.Equal(got, c.want) || len(b.plan.Notes) != c.notes {
			t.Errorf("%+v: got %v, %v", c, got, b.plan.Notes)
		}
	}
}

package plan

import (
	"os"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	"sigs.k8s.io/yaml"
)

// Workers without a disk get a folder of the node, which the cleaner removes.
func TestSpool(t *testing.T) {
	text, err := os.ReadFile("testdata/seed.yaml")
	if err != nil {
		t.Fatal(err)
	}
	for medium, want := range map[string]bool{"MEM": true, "SSD": false} {
		c, err := cluster(t, strings.Replace(string(text), "mediumtype: HDD", "mediumtype: "+medium, 1))
		if err != nil {
			t.Fatal(err)
		}
		objects, err := c.Processes()
		if err != nil {
			t.Fatal(err)
		}
		all, _ := yaml.Marshal(objects)
		cleaner, _ := yaml.Marshal(c.Cleaner())
		mounted, cleaned := strings.Contains(string(all), "mountPath: /var/lib/goosefs/worker/spool"), strings.Contains(string(cleaner), "path: "+spoolOnNodes)
		if mounted != want || cleaned != want {
			t.Errorf("%s: mounted %v, cleaned %v", medium, mounted, cleaned)
		}
	}
}

func TestMemoryTiers(t *testing.T) {
	const disk = "{mediumtype: HDD, path: /mnt/a, quota: 8G}"
	for spec, want := range map[string]int64{
		"replicas: 1":                           1 << 30,
		"tieredstore: {levels: [" + disk + "]}": 0,
		"tieredstore: {levels: [" + disk + ", {mediumtype: MEM, path: '/mnt/b,/mnt/c', quotaList: '1G,2G'}]}": 3 << 30,
		"tieredstore: {levels: [{mediumtype: SSD, path: /dev/shm/a, quota: 2G}]}":                             2 << 30,
		"tieredstore: {levels: [{mediumtype: MEM, path: /cache, quota: 2G, volumeType: emptyDir}]}":           2 << 30,
		"worker: {volumeClaimTemplates: [{metadata: {name: cache}}]}":                                         0,
	} {
		c, err := cluster(t, seed+"  "+spec)
		if got := c.memoryTiers(); got != want || err != nil {
			t.Errorf("%s: %d, %v", spec, got, err)
		}
	}
}

func TestTierFitsBelowTheMaximum(t *testing.T) {
	c, _ := cluster(t, seed+"  worker: {resources: {limits: {memory: 256Mi}}}")
	c.Environment.Ranges = []corev1.LimitRange{{Spec: corev1.LimitRangeSpec{Limits: []corev1.LimitRangeItem{{
		Max: corev1.ResourceList{corev1.ResourceMemory: resource.MustParse("1Gi")},
	}}}}}
	if got := c.fittedLevels()[0].Quotas[0]; got != 768<<20 || c.memoryTiers() != 1<<30 {
		t.Errorf("the tier has %d of %d bytes", got, c.memoryTiers())
	}
}

package plan

import (
	"os"
	"strings"
	"testing"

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

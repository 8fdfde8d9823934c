package blockcache

import (
	"path/filepath"
	"testing"
)

// A cluster that is founded by mistake costs the cache, and nothing of which the cache has the only copy.
func TestKeptFilesWaitForTheirCluster(t *testing.T) {
	for _, how := range []string{"running", "restarted", "crashed"} {
		t.Run(how, func(t *testing.T) {
			o, memory := memoryOnly(t, 16*mib)
			c := mustOpen(t, o)
			join := func(cluster string) {
				t.Helper()
				if _, err := c.SetCluster(cluster); err != nil {
					t.Fatal(err)
				}
			}
			join("a")
			mustWriteDurable(t, c, 1, 3*mib+5)
			join("b")
			if c.Has(1) || spooled(c) > mib {
				t.Fatalf("the other cluster sees the file, or pays for it: %d bytes", spooled(c))
			}
			mustWriteDurable(t, c, 1, mib) // the same id
			switch how {
			case "restarted":
				c = reboot(t, c, o, memory)
			case "crashed": // when the spool has just got the name of the first cluster again
				join("c")
				if err := c.spool.writeIdentity(identity{c.spool.storeID, "a"}); err != nil {
					t.Fatal(err)
				}
				c = reboot(t, c, o, memory)
			}
			join("a")
			if wholeFile(t, c, 1, 3*mib+5); !c.Kept(1) || spooled(c) < 3*mib {
				t.Errorf("kept: %v, with %d bytes", c.Kept(1), spooled(c))
			}
			if left, _ := filepath.Glob(filepath.Join(o.Spool.Path, asideName, "*")); len(left) != 1 || filepath.Base(left[0]) != "cluster-b" {
				t.Errorf("set aside: %v", left)
			}
		})
	}
}

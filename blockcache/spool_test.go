package blockcache

import (
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"goosefs/internal/host"
	"goosefs/test/wait"
)

// diskFolder is a folder that counts as one on a disk.
func diskFolder(t *testing.T) string {
	t.Helper()
	path := t.TempDir()
	needHost(t, !host.InMemory(path), "a temporary folder on a disk")
	return path
}

// memoryOnly is a cache of one tier in memory, and a spool.
func memoryOnly(t *testing.T, quota int64) (o Options, memory string) {
	memory = t.TempDir()
	o = one(memory, quota)
	o.Memory, o.Spool = []string{memory}, Dir{Path: filepath.Join(diskFolder(t), "worker", "spool")}
	return o, memory
}

func writeDurable(c *Cache, id, length int64) error {
	w, err := c.CreateDurable(id, length)
	if err != nil {
		return err
	}
	defer w.Abort()
	if _, err := w.Write(original(FileInfo{ID: id}, 0, length)); err != nil {
		return err
	}
	return w.Commit()
}

func mustWriteDurable(t *testing.T, c *Cache, id, length int64) {
	t.Helper()
	if err := writeDurable(c, id, length); err != nil {
		t.Fatal(err)
	}
}

// reboot closes a cache, empties its memory and opens it again.
func reboot(t *testing.T, c *Cache, o Options, memory string) *Cache {
	t.Helper()
	if err := errors.Join(c.Close(), os.RemoveAll(memory)); err != nil {
		t.Fatal(err)
	}
	return mustOpen(t, o)
}

func spooled(c *Cache) int64 {
	u, _ := c.SpoolUsage()
	return u.Used
}

func TestDurableFilesPassTheMemoryTier(t *testing.T) {
	o, memory := memoryOnly(t, 16*mib)
	disk := diskFolder(t)
	o.Tiers = append(o.Tiers, one(disk, 4*mib).Tiers...)
	c := mustOpen(t, o)
	mustWriteDurable(t, c, 1, 3*mib)
	write(t, c, 2, mib, true)
	if err := writeDurable(c, 3, 2*mib); !errors.Is(err, syscall.ENOSPC) || errors.Is(err, ErrNoDisk) {
		t.Errorf("with a full disk and room in memory: %v", err)
	}
	if names(t, disk, ".idx") != 1 || names(t, memory, ".idx") != 1 || exists(o.Spool.Path) {
		t.Error("each tier should have one file, and there should be no spool")
	}
	wholeFile(t, reboot(t, c, o, memory), 1, 3*mib)
}

func TestTheSpoolOutlivesTheMemory(t *testing.T) {
	o, memory := memoryOnly(t, 16*mib)
	c := mustOpen(t, o)
	if _, err := c.SetCluster("a"); err != nil {
		t.Fatal(err)
	}
	mustWriteDurable(t, c, 1, 3*mib+5)
	wholeFile(t, c, 1, 3*mib+5)
	for range 2 {
		c = reboot(t, c, o, memory)
		if dropped, err := c.SetCluster("a"); dropped != 0 || err != nil {
			t.Fatal(dropped, err)
		}
		wholeFile(t, c, 1, 3*mib+5)
	}
	if !c.Kept(1) || used(c) > mib || spooled(c) < 3*mib {
		t.Fatalf("kept %v, %d bytes in memory, %d in the spool", c.Kept(1), used(c), spooled(c))
	}

	c.Pin(1, true)
	c.LetGo(1)
	wait.Until(t, "it moves to the tier, and can be read meanwhile", func() bool {
		wholeFile(t, c, 1, 3*mib+5)
		return spooled(c) == 0
	})
	if names(t, memory, ".idx") != 1 || names(t, o.Spool.Path, "") != 0 || c.Kept(1) {
		t.Error("it is not just in the tier")
	}
	if c.DropBlock(1, 0) != 0 {
		t.Error("it lost its pin")
	}

	mustWriteDurable(t, c, 2, mib)
	if _, err := c.SetCluster("b"); err != nil || c.Has(2) {
		t.Errorf("the spool has a file of another cluster: %v", err)
	}
}

func TestTheSpoolHasAQuota(t *testing.T) {
	o, _ := memoryOnly(t, mib)
	o.Policy, o.Spool.Quota = NONE, 4*mib
	c := mustOpen(t, o)
	mustWriteDurable(t, c, 1, 3*mib)
	if err := writeDurable(c, 2, 3*mib); !errors.Is(err, syscall.ENOSPC) {
		t.Fatal(err)
	}
	c.LetGo(1)
	wait.Until(t, "what does not fit into the tier is dropped", func() bool { return !c.Has(1) && spooled(c) == 0 })
	mustWriteDurable(t, c, 2, 3*mib)
}

func TestASpoolIsEmptiedWhenATierOnADiskComes(t *testing.T) {
	o, memory := memoryOnly(t, 16*mib)
	c := mustOpen(t, o)
	mustWriteDurable(t, c, 1, mib)
	o.Tiers = one(diskFolder(t), 16*mib).Tiers
	c = reboot(t, c, o, memory)
	wholeFile(t, c, 1, mib)
	mustWriteDurable(t, c, 2, mib)
	c.LetGo(1)
	wait.Until(t, "the spool is empty", func() bool { return spooled(c) == 0 })
	wholeFile(t, c, 1, mib)
}

func TestWithoutItsSpoolACacheTakesNoDurableFiles(t *testing.T) {
	first, _ := memoryOnly(t, 16*mib)
	mustOpen(t, first)
	for name, path := range map[string]string{"in use": first.Spool.Path, "below a file": filepath.Join(first.Spool.Path, lockName, "x")} {
		o, _ := memoryOnly(t, 16*mib)
		o.Spool.Path = path
		c := mustOpen(t, o)
		if err := writeDurable(c, 1, mib); !errors.Is(err, ErrNoDisk) || !errors.Is(err, syscall.ENOSPC) {
			t.Errorf("%s: %v", name, err)
		}
		write(t, c, 2, mib, true)
	}
	o, memory := memoryOnly(t, 16*mib)
	o.Spool.Path = memory
	if _, err := Open(o); !errors.Is(err, syscall.EINVAL) {
		t.Errorf("the spool is the tier: %v", err)
	}
	o.Spool.Path = ""
	mustWriteDurable(t, mustOpen(t, o), 1, mib) // nobody asked for one
}

func TestTmpfsIsMemoryWhateverItIsCalled(t *testing.T) {
	o := one(tmpfs(t, 16*mib), 8*mib)
	o.Spool.Path = diskFolder(t)
	c := mustOpen(t, o)
	mustWriteDurable(t, c, 1, mib)
	if spooled(c) < mib {
		t.Error("it is not in the spool")
	}
}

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

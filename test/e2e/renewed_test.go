package e2e_test

import (
	"crypto/sha256"
	"fmt"
	"io"
	"os"
	"strings"
	"testing"

	"goosefs/test/need"
)

// TestRenewedKeys has a store refuse the keys of a mount that is being read. The new ones are told to the cluster by a command, by
// the manifest while it runs, and by the manifest when it starts again. The mount stays all the time.
func TestRenewedKeys(t *testing.T) {
	need.Long(t, "runs whole clusters")
	executable(t)
	need.Mount(t)
	tr := newTree(t, publicDir(t), 24<<20, "open", "untouched", "later", "last")
	b := newCOS(t)
	b.upload(t, tr)
	c := newCluster(t, b.mountPoint, ownTiers(publicDir(t))...)
	write := func(secret string) {
		keys := fmt.Sprintf("        %s: %s\n        %s: %s\n", b.id, b.keys[0], b.secret, secret)
		must(t, os.WriteFile(c.manifests[0], fmt.Appendf(nil, bucketDataset, b.mountPoint, b.options, keys), 0o600))
	}
	write(b.keys[1])
	c.startCold()

	f, err := os.Open(c.path("open"))
	must(t, err)
	defer f.Close()
	sum := sha256.New()
	_, err = io.CopyN(sum, f, 1<<20)
	must(t, err)
	b.renew("second-secret")
	if r := c.try("fs", "updateMount", "--option", b.secret+"=wrong-secret", "/hbase"); r.code == 0 {
		t.Errorf("keys that the store refuses are taken:\n%s", r.stdout)
	}
	c.goosefs("fs", "updateMount", "--option", b.secret+"=second-secret", "/hbase")
	_, err = io.Copy(sum, f)
	must(t, err)
	if want := tr.files["open"].sum; [sha256.Size]byte(sum.Sum(nil)) != want {
		t.Error("an open file has other bytes after the keys were renewed")
	}
	tr.check(t, c.path(), "untouched")
	c.hides("second-secret")
	c.hides("wrong-secret")

	b.renew("third-secret")
	write("third-secret")
	if said := c.goosefs("apply", "-f", c.manifests[0]); !strings.Contains(said, "mounted already") {
		t.Errorf("the manifest with other keys was not just taken over:\n%s", said)
	}
	tr.check(t, c.path(), "later")

	c.stop()
	b.renew("fourth-secret")
	write("fourth-secret")
	c.startCold()
	if !strings.Contains(c.up.Out.String(), "mounted already") {
		t.Errorf("up mounts anew for other keys:\n%s", c.up.Out.String())
	}
	tr.check(t, c.path(), "last")
	c.stop()
}

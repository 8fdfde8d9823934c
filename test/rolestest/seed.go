package rolestest

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"

	"goosefs/blockcache"
)

// seedVariable chooses other rings. Any text will do.
const seedVariable = "GOOSEFS_TEST_SEED"

// workerIDs returns the source of a cluster's worker ids, which decide the ring. A test gets the same ones in every run. The clusters of one
// test get different ones, since it numbers its temporary folders.
func workerIDs(t testing.TB, dir string) *rand.Rand {
	return rand.New(rand.NewChaCha8(sha256.Sum256(fmt.Appendln(nil, os.Getenv(seedVariable), t.Name(), filepath.Base(dir)))))
}

// seedWorker gives a cache whose folder does not exist yet the cluster's next id. The cache would choose a random one.
func (c *Cluster) seedWorker(cache blockcache.Options) {
	c.t.Helper()
	dir := cache.Tiers[0].Dirs[0].Path
	err := os.Mkdir(dir, 0o700)
	if err == nil {
		err = os.WriteFile(filepath.Join(dir, "goosefs-worker.json"), fmt.Appendf(nil, `{"storeId":%d}`, c.ids.Int64()|1), 0o600)
	}
	if err != nil && !errors.Is(err, fs.ErrExist) {
		c.t.Fatal(err)
	}
}

package clients

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
)

// Streams that are open when the master is formatted: java/hadoop/Histories.java.
func TestHadoopHistories(t *testing.T) {
	c := start(t, 1, 1)
	c.junit(t, "Histories", "-Dtest.uri=gfs://"+c.addresses(c.ports.master))
}

// format starts all masters again with empty folders, and returns when they serve.
func (c *cluster) format() {
	c.t.Helper()
	for i, p := range c.masters {
		c.kill(p, nil)
		must(c.t, os.RemoveAll(filepath.Join(c.home, fmt.Sprintf("master-%d", i))))
	}
	c.heal()
}

package join

// Releases up to 0.5 kept a worker's folder in /opt/goosefs, which they made for root alone. The units' user has to reach it there.

import (
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"goosefs/internal/conf"
	"goosefs/roles/systemd/units"
)

// formerWorkFolder returns the folder above a worker's own, if that has nothing but what goosefs makes.
func formerWorkFolder(c *conf.Conf) string {
	own := filepath.Clean(c.String(workerProperty))
	entries, err := os.ReadDir(filepath.Dir(own))
	if err != nil || filepath.Base(filepath.Dir(own)) != "goosefs" || slices.ContainsFunc(entries, func(e fs.DirEntry) bool { return !isState(e.Name()) }) {
		return ""
	}
	return filepath.Dir(own)
}

// openFormerWorkFolder lets owner pass through the [formerWorkFolder], if there is one.
func openFormerWorkFolder(c *conf.Conf, owner units.Owner) error {
	former := formerWorkFolder(c)
	if info, err := os.Stat(former); err == nil && !permits(info, owner, 0o1) {
		return os.Chmod(former, info.Mode()|0o011)
	}
	return nil
}

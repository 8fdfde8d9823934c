package roles

import (
	"os"
	"path/filepath"

	"goosefs/internal/conf"

	"golang.org/x/sys/unix"
)

// rosterFolder is where a mount remembers the masters: the work folder if it may write there, and else the user's cache folder.
func rosterFolder(cfg *conf.Conf) string {
	work := cfg.String("goosefs.work.dir")
	if cache, err := os.UserCacheDir(); err == nil && unix.Access(work, unix.W_OK) != nil {
		return filepath.Join(cache, "goosefs")
	}
	return work
}

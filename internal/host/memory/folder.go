package memory

import (
	"os"
	"path/filepath"

	"goosefs/internal/host"
)

// Backs reports whether a folder is on a memory file system, or will be once it is made.
func Backs(folder string) bool {
	if _, err := os.Stat(folder); err != nil && folder != filepath.Dir(folder) {
		return Backs(filepath.Dir(folder))
	}
	return host.InMemory(folder)
}

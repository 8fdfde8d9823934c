package roles

import (
	"fmt"
	"runtime/debug"
	"strings"

	"goosefs/blockcache"
	"goosefs/roles/master"
)

// Formats are those of what the program stores. It reads all of them, and writes the newest.
func Formats() string {
	return fmt.Sprintf("journal 1 to %d, cache %d", master.Format, blockcache.FileFormat)
}

// build names this build: the release and, as semantic versions have it, the commit behind a plus sign.
func (e Env) build() string {
	commit := strings.TrimSuffix(e.Commit, "-dirty")
	if info, ok := debug.ReadBuildInfo(); ok && commit == "" {
		for _, s := range info.Settings {
			if s.Key == "vcs.revision" {
				commit = s.Value
			}
		}
	}
	if commit == "" {
		return e.Release
	}
	return e.Release + "+" + commit[:min(8, len(commit))]
}

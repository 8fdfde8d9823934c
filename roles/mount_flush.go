package roles

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"goosefs/internal/client"
	"goosefs/internal/wire"
)

// flushSource waits for the pending changes of the mount that runs in a folder.
func flushSource(ctx context.Context, dir string, say func(format string, args ...any)) error {
	masters, err := Env{}.OpenFolder(dir)
	if err != nil {
		return err
	}
	defer masters.Close()
	if err := masters.Drain(ctx, "/", localFailingFor, client.ProgressLines(say)); err != nil {
		return err
	}
	warning, err := unstoredWarning(ctx, masters)
	if warning != "" {
		say("%s", warning)
	}
	if err != nil {
		return err
	}
	files, err := masters.Dropped(ctx, wire.DroppedQuery{Path: "/"})
	return cmp.Or(err, droppedError(files, "/", ""))
}

// unstoredWarning says what the source of a mount cannot hold; it is empty if the source has all.
func unstoredWarning(ctx context.Context, masters *client.FS) (string, error) {
	lacking, err := masters.Unstored(ctx, "/")
	return describeUnstored(lacking), err
}

// describeUnstored returns a warning for each kind of entry that a source lacks, one on a line.
func describeUnstored(lacking client.Unstored) string {
	var lines []string
	if only := lacking.CacheOnly; only.Files > 0 {
		lines = append(lines, fmt.Sprintf("warning: the source lacks %s with the write type MUST_CACHE, such as %q; the mount's folder has the only copy",
			counted(int(only.Files), "file"), only.Example))
	}
	if lacking.String() != "" {
		lines = append(lines, fmt.Sprintf("warning: the source lacks %s; other hosts will not see them", lacking))
	}
	return strings.Join(lines, "\n")
}

package master

import (
	"cmp"
	"fmt"

	"goosefs/metastore"
	"goosefs/roles/master/internal/core"
)

// Format is the newest that this program knows of journal and namespace.
const Format = metastore.Format

// wantReader is nil if a master that says this of its program can read what this cluster has.
func wantReader(co *core.Core, address string, format uint32, release string) error {
	if needed := co.Store.Format(); needed >= core.Raisable && int(format) < needed {
		return fmt.Errorf("%s runs goosefs %s, and the journal needs format %d: install the version of the other masters there (%s)",
			address, cmp.Or(release, "of an older version"), needed, co.Options.Release)
	}
	return nil
}

// journalNanos is what the journal can have of the nanoseconds of a time.
func journalNanos(co *core.Core, n int32) int64 {
	if n <= 0 || n >= 1e6 || !co.KnowsFormat(metastore.FilesFormat) {
		return 0
	}
	return int64(n)
}

package offline

import (
	"io/fs"
	"path/filepath"

	"goosefs/metastore"
)

// Journal is what the folders of a master hold. The zero value stands for empty ones.
type Journal struct {
	Cluster  string
	Members  []string // their journal addresses
	Moved    bool     // this master is among them, at another address than the configured one
	Stranded bool     // there is no journal, but a metastore

	// Unused reports whether the namespace is proved to hold nothing of a user's. The master may have run as one of the users.
	Unused func(users ...string) bool
}

// smallBytes is more than the metastore of a namespace that has never been used.
const smallBytes = 32 << 20

// Small reports whether a namespace is small, can be read and passes a test. A master may be at work in its folders.
func Small(journal, metaDir string, test func(*metastore.Store) bool) (passes bool) {
	var size int64
	filepath.WalkDir(metaDir, func(_ string, e fs.DirEntry, err error) error { // view meets the errors again
		if err != nil {
			return nil
		}
		if info, err := e.Info(); err == nil {
			size += info.Size()
		}
		return nil
	})
	return size > 0 && size <= smallBytes && view(journal, metaDir, func(store *metastore.Store) error {
		passes = test(store)
		return nil
	}) == nil && passes
}

package master

import (
	"errors"
	"io/fs"
	"time"

	"goosefs/roles/master/offline"
)

// SetAside has the stopped master of a journal folder begin its next start with empty folders, as one that has left its cluster must. What they hold is
// kept beside them, under the cluster's id.
func SetAside(journal, cluster string) error {
	if err := offline.OrderAside(journal, cluster, time.Now()); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

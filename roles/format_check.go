package roles

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"syscall"

	"goosefs/blockcache"
	"goosefs/internal/conf"
	"goosefs/roles/master/offline"
	"goosefs/roles/worker"
)

const formatRemedy = "Start the cluster and run goosefs fs flush, or add --force to lose them"

// checkMasterStored refuses to format a master that knows of something which no source has.
func checkMasterStored(ctx context.Context, c *conf.Conf) error {
	journal, metastore := c.String("goosefs.master.journal.folder"), c.String("goosefs.master.metastore.dir")
	if !filled(journal) && !filled(metastore) {
		return nil
	}
	u, err := offline.Inspect(ctx, journal, metastore)
	if err != nil || u.Changes+u.CacheOnly == 0 {
		return errUnchecked(journal, err)
	}
	return fmt.Errorf("nothing is formatted: the namespace has %s and %s, such as %q. %s",
		counted(int(u.Changes), "pending change"), counted(int(u.CacheOnly), "cache-only file"), u.Example, formatRemedy)
}

// checkWorkerStored refuses to format a worker that has blocks which no source has.
func checkWorkerStored(_ context.Context, c *conf.Conf) error {
	tiers, err := c.Tiers()
	if err != nil {
		return err
	}
	folders := []string{worker.Spool(c).Path}
	for _, t := range tiers {
		for _, d := range t.Dirs {
			folders = append(folders, d.Path)
		}
	}
	for _, folder := range folders {
		switch blocks, bytes, err := blockcache.CountKept(folder); {
		case err != nil:
			return errUnchecked(folder, err)
		case blocks > 0:
			return fmt.Errorf("nothing is formatted: %s has %s (%d bytes) of pending or cache-only files. %s", folder, counted(int(blocks), "block"), bytes, formatRemedy)
		}
	}
	return nil
}

// errUnchecked words the error of a check, which may be nil.
func errUnchecked(folder string, err error) error {
	if err == nil || errors.Is(err, syscall.EBUSY) || errors.Is(err, fs.ErrPermission) {
		return err
	}
	return fmt.Errorf("nothing is formatted: cannot tell whether %s has pending changes: %w. To format it anyway, add --force", folder, err)
}

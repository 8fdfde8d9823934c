// Package format is goosefs format and its variants, which empty the folders of this host's master or worker. They refuse to destroy what no
// source has, unless they are forced to.
package format

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"syscall"

	"goosefs/blockcache"
	"goosefs/internal/conf"
	"goosefs/raftlog"
	"goosefs/roles/daemon"
	"goosefs/roles/master/offline"
	"goosefs/roles/worker"

	"github.com/urfave/cli/v2"
)

// Commands returns goosefs format and its variants.
func Commands(e daemon.Env) []*cli.Command {
	ofMaster := func(name, usage string) *cli.Command {
		return formatCommand(e, name, usage, conf.RoleMaster, checkMasterStored, formatMaster)
	}
	ofWorker := func(name, usage string) *cli.Command {
		return formatCommand(e, name, usage, conf.RoleWorker, checkWorkerStored, formatWorker)
	}
	return []*cli.Command{
		ofMaster("formatMaster", "delete the namespace: empty this master's journal and metastore"),
		ofMaster("formatJournal", "the same as formatMaster, which empties journal and metastore together"),
		ofWorker("formatWorker", "empty this worker's cache"),
		formatCommandOfBoth(e),
		ofMaster("formatMasters", "the same as formatMaster, on this host alone"),
		ofWorker("formatWorkers", "the same as formatWorker, on this host alone"),
	}
}

func formatCommand(e daemon.Env, name, usage string, role conf.Role, check func(context.Context, *conf.Conf) error, format func(c *conf.Conf, keep bool, w io.Writer) error) *cli.Command {
	return &cli.Command{
		Name: name, Usage: usage, UsageText: "goosefs " + name + " [-s] [--force]",
		Description: "It fails while a process uses the folders, or if they have pending changes or files that are only cached. It does not touch the under file systems.\n\n" +
			"Examples:\n  goosefs " + name + "\n  goosefs " + name + " -s",
		Flags: []cli.Flag{
			&cli.BoolFlag{Name: "s", Usage: "only format empty folders"},
			&cli.BoolFlag{Name: "force", Usage: "also destroy what no under file system has"},
		},
		Action: func(c *cli.Context) error {
			if err := daemon.NoArguments(c); err != nil {
				return err
			}
			cfg, err := e.Load(role, c.App.ErrWriter)
			if err == nil && !c.Bool("s") && !c.Bool("force") {
				err = check(c.Context, cfg)
			}
			if err == nil {
				err = format(cfg, c.Bool("s"), c.App.Writer)
			}
			return daemon.Exit(err)
		},
	}
}

// Master empties this host's master, as its configuration has it.
func Master(c *cli.Context, e daemon.Env, w io.Writer) error {
	cfg, err := e.Load(conf.RoleMaster, c.App.ErrWriter)
	if err != nil {
		return err
	}
	// A cluster that a command has merely found on this host need not have this master's data.
	own, err := e.Conf(c)
	if err != nil {
		return err
	}
	const folder = "goosefs.master.journal.folder"
	if journal := cfg.String(folder); own.IsDetected("goosefs.master.rpc.addresses") || !filled(journal) && journal == conf.Defaults().String(folder) {
		return errors.New("nothing is deleted: give this command the same --masters and --dir as the master")
	}
	return formatMaster(cfg, false, w)
}

// formatMaster empties the journal and the metastore, which are useless without each other. With keep it does nothing if
// there is a journal.
func formatMaster(c *conf.Conf, keep bool, w io.Writer) error {
	journal, metastore := c.String("goosefs.master.journal.folder"), c.String("goosefs.master.metastore.dir")
	if keep && filled(journal) {
		return nil
	}
	if err := raftlog.Format(journal); err != nil {
		return err
	}
	fmt.Fprintln(w, "Formatted", journal)
	if err := os.RemoveAll(metastore); err != nil {
		return err
	}
	fmt.Fprintln(w, "Formatted", metastore)
	return os.MkdirAll(metastore, 0o700)
}

// formatWorker empties the folders of the tiers, and the spool.
func formatWorker(c *conf.Conf, keep bool, w io.Writer) error {
	tiers, err := c.Tiers()
	if err != nil {
		return err
	}
	for _, t := range tiers {
		for _, d := range t.Dirs {
			if keep && filled(d.Path) {
				continue
			}
			err := blockcache.Format(blockcache.Options{Tiers: []blockcache.Tier{{Alias: t.Alias, Dirs: []blockcache.Dir{{Path: d.Path, Quota: d.Quota}}}}})
			if err != nil {
				return err
			}
			fmt.Fprintln(w, "Formatted", d.Path)
		}
	}
	spool := worker.Spool(c).Path
	if keep || !filled(spool) {
		return nil
	}
	if err := blockcache.Format(blockcache.Options{Tiers: []blockcache.Tier{{Dirs: []blockcache.Dir{{Path: spool, Quota: 1}}}}}); err != nil {
		return err
	}
	fmt.Fprintln(w, "Formatted", spool)
	return nil
}

// filled says whether a folder is there and holds something.
func filled(folder string) bool {
	entries, err := os.ReadDir(folder)
	return err == nil && len(entries) > 0
}

// formatCommandOfBoth is what a new installation runs once.
func formatCommandOfBoth(e daemon.Env) *cli.Command {
	return formatCommand(e, "format", "delete the namespace and the cache: empty this host's master and worker", conf.RoleMaster,
		func(ctx context.Context, master *conf.Conf) error {
			worker, err := e.Load(conf.RoleWorker, io.Discard)
			if err == nil {
				err = checkMasterStored(ctx, master)
			}
			if err == nil {
				err = checkWorkerStored(ctx, worker)
			}
			return err
		},
		func(master *conf.Conf, keep bool, w io.Writer) error {
			worker, err := e.Load(conf.RoleWorker, io.Discard) // the warnings are the same
			if err == nil {
				err = formatWorker(worker, keep, w) // first: if it runs, the namespace stays
			}
			if err == nil {
				err = formatMaster(master, keep, w)
			}
			return err
		})
}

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
		daemon.Counted(int(u.Changes), "pending change"), daemon.Counted(int(u.CacheOnly), "cache-only file"), u.Example, formatRemedy)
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
			return fmt.Errorf("nothing is formatted: %s has %s (%d bytes) of pending or cache-only files. %s", folder, daemon.Counted(int(blocks), "block"), bytes, formatRemedy)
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

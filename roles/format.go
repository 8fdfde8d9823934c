package roles

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"

	"goosefs/blockcache"
	"goosefs/internal/conf"
	"goosefs/raftlog"
	"goosefs/roles/worker"

	"github.com/urfave/cli/v2"
)

func (e Env) formatMasterCommand() *cli.Command {
	return e.formatCommand("formatMaster", "delete the namespace: empty this master's journal and metastore", conf.RoleMaster, checkMasterStored, formatMaster)
}

func (e Env) formatJournalCommand() *cli.Command {
	return e.formatCommand("formatJournal", "the same as formatMaster, which empties journal and metastore together", conf.RoleMaster, checkMasterStored, formatMaster)
}

func (e Env) formatWorkerCommand() *cli.Command {
	return e.formatCommand("formatWorker", "empty this worker's cache", conf.RoleWorker, checkWorkerStored, formatWorker)
}

func (e Env) formatCommand(name, usage string, role conf.Role, check func(context.Context, *conf.Conf) error, format func(c *conf.Conf, keep bool, w io.Writer) error) *cli.Command {
	return &cli.Command{
		Name: name, Usage: usage, UsageText: "goosefs " + name + " [-s] [--force]",
		Description: "It fails while a process uses the folders, or if they have pending changes or files that are only cached. It does not touch the under file systems.\n\n" +
			"Examples:\n  goosefs " + name + "\n  goosefs " + name + " -s",
		Flags: []cli.Flag{
			&cli.BoolFlag{Name: "s", Usage: "only format empty folders"},
			&cli.BoolFlag{Name: "force", Usage: "also destroy what no under file system has"},
		},
		Action: func(c *cli.Context) error {
			if err := noArguments(c); err != nil {
				return err
			}
			cfg, err := e.load(role, c.App.ErrWriter)
			if err == nil && !c.Bool("s") && !c.Bool("force") {
				err = check(c.Context, cfg)
			}
			if err == nil {
				err = format(cfg, c.Bool("s"), c.App.Writer)
			}
			return exit(err)
		},
	}
}

// FormatMaster empties this host's master, as its configuration has it.
func (e Env) FormatMaster(c *cli.Context, w io.Writer) error {
	cfg, err := e.load(conf.RoleMaster, c.App.ErrWriter)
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

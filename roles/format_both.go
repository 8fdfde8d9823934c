package roles

import (
	"context"
	"io"

	"goosefs/internal/conf"

	"github.com/urfave/cli/v2"
)

// formatCommandOfBoth is what a new installation runs once.
func (e Env) formatCommandOfBoth() *cli.Command {
	return e.formatCommand("format", "delete the namespace and the cache: empty this host's master and worker", conf.RoleMaster,
		func(ctx context.Context, master *conf.Conf) error {
			worker, err := e.load(conf.RoleWorker, io.Discard)
			if err == nil {
				err = checkMasterStored(ctx, master)
			}
			if err == nil {
				err = checkWorkerStored(ctx, worker)
			}
			return err
		},
		func(master *conf.Conf, keep bool, w io.Writer) error {
			worker, err := e.load(conf.RoleWorker, io.Discard) // the warnings are the same
			if err == nil {
				err = formatWorker(worker, keep, w) // first: if it runs, the namespace stays
			}
			if err == nil {
				err = formatMaster(master, keep, w)
			}
			return err
		})
}

func (e Env) formatMastersCommand() *cli.Command {
	return e.formatCommand("formatMasters", "the same as formatMaster, on this host alone", conf.RoleMaster, checkMasterStored, formatMaster)
}

func (e Env) formatWorkersCommand() *cli.Command {
	return e.formatCommand("formatWorkers", "the same as formatWorker, on this host alone", conf.RoleWorker, checkWorkerStored, formatWorker)
}

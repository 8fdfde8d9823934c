package roles

import (
	"cmp"
	"context"
	"errors"
	"io"
	"log/slog"
	"os"

	"goosefs/internal/conf"
	"goosefs/internal/pki"
	"goosefs/roles/daemon"
	"goosefs/roles/master"

	"github.com/urfave/cli/v2"
)

func (e Env) masterCommand() *cli.Command {
	return &cli.Command{
		Name:      "master",
		Usage:     "run a master in the foreground",
		UsageText: "goosefs master [--masters HOSTS] [--dir DIR] [--restore FILE] [-Dkey=value]...",
		Flags:     []cli.Flag{&cli.StringFlag{Name: "restore", Usage: "start a new cluster from this backup, like goosefs.master.journal.init.from.backup"}},
		Description: "A master stores the namespace, alone or replicated with other masters by raft. It formats an empty journal folder.\n" +
			"Give all masters the same --masters: each finds itself in the list, by its host's name or addresses.\n\n" +
			"Examples:\n" +
			"  goosefs master\n" +
			"  goosefs master --masters m1,m2,m3 --dir /var/lib/goosefs",
		Action: func(c *cli.Context) error {
			if err := noArguments(c); err != nil {
				return err
			}
			return exit(e.runMaster(c.Context, c.String("restore")))
		},
	}
}

func (e Env) runMaster(ctx context.Context, restore string) error {
	for {
		if err := e.runMasterOnce(ctx, restore); !errors.Is(err, master.ErrRestart) {
			return err
		}
	}
}

func (e Env) runMasterOnce(ctx context.Context, restore string) error {
	if cfg, err := e.load(conf.RoleMaster, io.Discard); err == nil { // run reports warnings and errors
		if e.detected, err = detectMaster(cfg); err != nil {
			return err
		}
	}
	return e.run(ctx, conf.RoleMaster, os.Stderr, func(ctx context.Context, cfg *conf.Conf, log *slog.Logger) (service, error) {
		o, err := master.FromConf(cfg, e.Version, log)
		if err != nil {
			return service{}, err
		}
		if o.Network, err = serverNetwork(ctx, cfg, o.Network, pki.Master, log); err != nil {
			return service{}, err
		}
		o.Release = e.build()
		o.Restore = cmp.Or(restore, o.Restore)
		m, err := master.Start(o)
		if err != nil {
			return service{}, explainStart(err, conf.RoleMaster, cfg)
		}
		return service{
			ready:  e.logReady(log, "master", "name", o.Name, "masters", len(o.Masters), "journal", o.JournalDir, "metastore", o.MetaDir, "root", o.RootUFS),
			does:   duty{"a leading master", m.AwaitService, m.Alive},
			pages:  daemon.PageService{Ready: m.Ready, Leader: m.Leader, Metrics: m.Metrics},
			master: m,
			reload: m.Reload,
			ended:  m.Failed(),
			err: func() error {
				if errors.Is(m.Err(), master.ErrRestart) {
					return cmp.Or(m.Close(), m.Err())
				}
				// Nothing is closed or tried again: it is unknown what the disk did with the last bytes.
				log.Error("the master cannot go on", "err", m.Err())
				return m.Err()
			},
			stop: m.Close,
		}, nil
	})
}

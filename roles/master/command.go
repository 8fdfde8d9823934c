package master

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"time"

	"goosefs/internal/conf"
	"goosefs/internal/pki"
	"goosefs/roles/daemon"
	"goosefs/roles/master/offline"

	"github.com/urfave/cli/v2"
)

// Command is goosefs master. console returns the console of a master that has started.
func Command(e daemon.Env, console func(*Master, daemon.Build) daemon.Console) *cli.Command {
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
			if err := daemon.NoArguments(c); err != nil {
				return err
			}
			return daemon.Exit(runMaster(c.Context, e, console, c.String("restore")))
		},
	}
}

func runMaster(ctx context.Context, e daemon.Env, console func(*Master, daemon.Build) daemon.Console, restore string) error {
	for {
		if err := runMasterOnce(ctx, e, console, restore); !errors.Is(err, ErrRestart) {
			return err
		}
	}
}

func runMasterOnce(ctx context.Context, e daemon.Env, console func(*Master, daemon.Build) daemon.Console, restore string) error {
	if cfg, err := e.Load(conf.RoleMaster, io.Discard); err == nil { // run reports warnings and errors
		if e.Detected, err = daemon.DetectMaster(cfg); err != nil {
			return err
		}
	}
	return e.Run(ctx, conf.RoleMaster, os.Stderr, func(ctx context.Context, cfg *conf.Conf, log *slog.Logger) (daemon.Service, error) {
		o, err := FromConf(cfg, e.Version, log)
		if err != nil {
			return daemon.Service{}, err
		}
		if o.Network, err = daemon.ServerNetwork(ctx, cfg, o.Network, pki.Master, log); err != nil {
			return daemon.Service{}, err
		}
		o.Release = e.Build.Name()
		o.Restore = cmp.Or(restore, o.Restore)
		m, err := Start(o)
		if err != nil {
			return daemon.Service{}, daemon.ExplainStart(err, conf.RoleMaster, cfg)
		}
		return daemon.Service{
			Ready:   daemon.LogReady(e, log, "master", "name", o.Name, "masters", len(o.Masters), "journal", o.JournalDir, "metastore", o.MetaDir, "root", o.RootUFS),
			Does:    daemon.Duty{Needs: "a leading master", Await: m.AwaitService, Alive: m.Alive},
			Pages:   daemon.PageService{Ready: m.Ready, Leader: m.Leader, Metrics: m.Metrics, Events: m.Events()},
			Console: console(m, e.Build),
			Reload:  m.Reload,
			Ended:   m.Failed(),
			Err: func() error {
				if errors.Is(m.Err(), ErrRestart) {
					return cmp.Or(m.Close(), m.Err())
				}
				// Nothing is closed or tried again: it is unknown what the disk did with the last bytes.
				log.Error("the master cannot go on", "err", m.Err())
				return m.Err()
			},
			Stop: m.Close,
		}, nil
	})
}

// ReadJournalCommand is goosefs readJournal.
func ReadJournalCommand(e daemon.Env) *cli.Command {
	return &cli.Command{
		Name: "readJournal", Usage: "write the commands of this host's journal as text",
		UsageText: "goosefs readJournal [-start N] [-end N] [-inputDir DIR] [-outputDir DIR]",
		Description: "The master may run. Each line of edits.txt is a command as JSON; values of secret options are hidden. A command that a new\n" +
			"leader replaced is left out. Of a damaged journal it writes what precedes the damage, and fails.\n\n" +
			"Examples:\n  goosefs readJournal\n  goosefs readJournal -start 1000 -outputDir /tmp",
		Flags: []cli.Flag{
			&cli.Uint64Flag{Name: "start", Usage: "the first index"},
			&cli.Uint64Flag{Name: "end", Usage: "the index after the last entry; 0 for no limit"},
			&cli.StringFlag{Name: "inputDir", Usage: "the journal; goosefs.master.journal.folder by default"},
			&cli.StringFlag{Name: "outputDir", Usage: "where to write", Value: "."},
			&cli.StringFlag{Name: "master", Usage: "has no effect: there is one kind of journal"},
		},
		Action: func(c *cli.Context) error {
			if err := daemon.NoArguments(c); err != nil {
				return err
			}
			cfg, err := e.Load(conf.RoleMaster, c.App.ErrWriter)
			if err != nil {
				return daemon.Exit(err)
			}
			journal := c.String("inputDir")
			if journal == "" {
				journal = cfg.String("goosefs.master.journal.folder")
			}
			out, err := filepath.Abs(filepath.Join(c.String("outputDir"), fmt.Sprintf("journal_dump-%d", time.Now().UnixMilli())))
			if err != nil {
				return daemon.Exit(err)
			}
			fmt.Fprintf(c.App.Writer, "Dumping journal of type EMBEDDED to %s\n", out)
			n, err := offline.DumpJournal(journal, out, c.Uint64("start"), c.Uint64("end"))
			if err == nil {
				fmt.Fprintf(c.App.Writer, "%d commands\n", n)
			}
			return daemon.Exit(err)
		},
	}
}

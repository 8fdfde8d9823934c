package roles

import (
	"context"
	"log/slog"
	"os"
	"syscall"

	"goosefs/internal/conf"
	"goosefs/internal/host/memory"
	"goosefs/internal/pki"
	"goosefs/roles/daemon"
	"goosefs/roles/worker"

	"github.com/urfave/cli/v2"
)

func (e Env) workerCommand() *cli.Command {
	return &cli.Command{
		Name:      "worker",
		Usage:     "run a worker in the foreground",
		UsageText: "goosefs worker [--masters HOSTS] [--tier MEDIUM:DIR:QUOTA]... [--high RATIO] [--low RATIO] [-Dkey=value]...",
		Description: "A worker stores cached blocks in the folders of its tiers and serves them. On SIGTERM it first has other workers\n" +
			"or the under file system take what only it has. A second signal stops it at once.\n\n" +
			"The folders of one medium form a tier. A folder that fills beyond the high watermark is evicted down to the low one.\n\n" +
			"Examples:\n" +
			"  goosefs worker --masters m1,m2,m3 --tier HDD:/mnt/disk1:2G --high 0.8 --low 0.7\n" +
			"  goosefs worker --masters m1,m2,m3 --tier SSD:/mnt/ssd:200G --tier HDD:/mnt/disk1:4T --tier HDD:/mnt/disk2:4T",
		Action: func(c *cli.Context) error {
			if err := noArguments(c); err != nil {
				return err
			}
			return exit(e.runWorker(c.Context))
		},
	}
}

func (e Env) runWorker(ctx context.Context) error {
	return e.run(ctx, conf.RoleWorker, os.Stderr, func(ctx context.Context, cfg *conf.Conf, log *slog.Logger) (service, error) {
		o, err := worker.FromConf(cfg, log)
		if err != nil {
			return service{}, err
		}
		if o.Network, err = serverNetwork(ctx, cfg, o.Network, pki.Worker, log); err != nil {
			return service{}, err
		}
		o.Memory = int64(divideMemory(cfg, memory.Group{Workers: 1, Tiers: tiersInMemory(cfg, false)}, log).Worker)
		w, err := worker.Start(o)
		if err != nil {
			return service{}, explainStart(err, conf.RoleWorker, cfg)
		}
		// goosefs leave sends these: a worker's certificate does not allow it to decommission the worker through the masters.
		context.AfterFunc(ctx, onSignal(func() { w.SetLeaving(true) }, syscall.SIGUSR2))
		context.AfterFunc(ctx, onSignal(func() { w.SetLeaving(false) }, syscall.SIGUSR1))
		return service{
			ready:  e.logReady(log, "worker", "host", o.Host, "port", o.Port, "id", w.ID(), "masters", o.Masters, "tiers", len(o.Cache.Tiers)),
			does:   duty{"a master", w.AwaitRegistration, w.Alive},
			pages:  daemon.PageService{Ready: w.Ready, Leader: w.Leader, Metrics: w.Metrics},
			reload: w.Reload,
			stop:   func() error { return stopWorker(w, cfg, log) },
		}, nil
	})
}

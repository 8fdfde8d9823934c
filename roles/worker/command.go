package worker

import (
	"context"
	"log/slog"
	"os"
	"syscall"
	"time"

	"goosefs/internal/conf"
	"goosefs/internal/host/memory"
	"goosefs/internal/pki"
	"goosefs/roles/daemon"

	"github.com/urfave/cli/v2"
)

// Command is goosefs worker.
func Command(e daemon.Env) *cli.Command {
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
			if err := daemon.NoArguments(c); err != nil {
				return err
			}
			return daemon.Exit(runWorker(c.Context, e))
		},
	}
}

func runWorker(ctx context.Context, e daemon.Env) error {
	return e.Run(ctx, conf.RoleWorker, os.Stderr, func(ctx context.Context, cfg *conf.Conf, log *slog.Logger) (daemon.Service, error) {
		o, err := FromConf(cfg, log)
		if err != nil {
			return daemon.Service{}, err
		}
		if o.Network, err = daemon.ServerNetwork(ctx, cfg, o.Network, pki.Worker, log); err != nil {
			return daemon.Service{}, err
		}
		o.Memory = int64(daemon.DivideMemory(cfg, memory.Group{Workers: 1, Tiers: daemon.TiersInMemory(cfg, false)}, log).Worker)
		w, err := Start(o)
		if err != nil {
			return daemon.Service{}, daemon.ExplainStart(err, conf.RoleWorker, cfg)
		}
		// goosefs leave sends these: a worker's certificate does not allow it to decommission the worker through the masters.
		context.AfterFunc(ctx, daemon.OnSignal(func() { w.SetLeaving(true) }, syscall.SIGUSR2))
		context.AfterFunc(ctx, daemon.OnSignal(func() { w.SetLeaving(false) }, syscall.SIGUSR1))
		return daemon.Service{
			Ready:  daemon.LogReady(e, log, "worker", "host", o.Host, "port", o.Port, "id", w.ID(), "masters", o.Masters, "tiers", len(o.Cache.Tiers)),
			Does:   daemon.Duty{Needs: "a master", Await: w.AwaitRegistration, Alive: w.Alive},
			Pages:  daemon.PageService{Ready: w.Ready, Leader: w.Leader, Metrics: w.Metrics},
			Reload: w.Reload,
			Stop:   func() error { return stopWorker(w, cfg, log) },
		}, nil
	})
}

// stopLinesEvery is the time between two lines of the log about a stop that takes long.
const stopLinesEvery = 5 * time.Second

// stopWorker ends a worker once others have what only it had. What it has to give up on stays in its cache, so that is no failure.
func stopWorker(w *Worker, cfg *conf.Conf, log *slog.Logger) error {
	if limit := cfg.Duration("goosefs.worker.stop.timeout"); limit > 0 {
		ctx, cancel := context.WithTimeout(context.Background(), limit)
		defer cancel()
		manager := daemon.NewNotifier(log)
		var logged time.Time
		err := w.HandOver(ctx, cfg.Duration("goosefs.worker.stop.stuck.timeout"), func(waitsFor string) {
			manager.Tell(manager.StillStopping(waitsFor))
			if time.Since(logged) >= stopLinesEvery {
				logged = time.Now()
				log.Info("handing over before the stop; a second signal stops the worker now", "left", waitsFor)
			}
		})
		if err != nil {
			log.Warn("stopping with the only copy of written data; keep this worker's folders and start it again", "err", err)
		}
	}
	w.Drain()
	return w.Close()
}

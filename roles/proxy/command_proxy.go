package proxy

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"sync"
	"syscall"
	"time"

	"goosefs/internal/client"
	"goosefs/internal/conf"
	"goosefs/internal/host/hostcheck"
	"goosefs/internal/host/memory"
	"goosefs/internal/pki"
	"goosefs/internal/retry"
	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"
	"goosefs/roles/daemon"

	"github.com/urfave/cli/v2"
)

// Command is goosefs proxy.
func Command(e daemon.Env) *cli.Command {
	return &cli.Command{
		Name:      "proxy",
		Usage:     "serve the cluster to S3 clients, in the foreground",
		UsageText: "goosefs proxy [--masters HOSTS] [-Dkey=value]...",
		Description: "The proxy listens on port 9211. Top directories are buckets, and goosefs accesskey issues the keys. It keeps no state, so any\n" +
			"number can run. It needs the rights of a worker, and is fastest on a worker's host.\n\n" +
			"Examples:\n" +
			"  goosefs proxy --masters m1,m2,m3\n" +
			"  goosefs proxy -Dgoosefs.proxy.web.port=9000 -Dgoosefs.proxy.tls.folder=/etc/goosefs/s3",
		Action: func(c *cli.Context) error {
			if err := daemon.NoArguments(c); err != nil {
				return err
			}
			return daemon.Exit(runProxy(c.Context, e))
		},
	}
}

func runProxy(ctx context.Context, e daemon.Env) error {
	return e.Run(ctx, conf.RoleProxy, os.Stderr, func(ctx context.Context, cfg *conf.Conf, log *slog.Logger) (daemon.Service, error) {
		daemon.PaceGC(ctx, daemon.GCPercent)
		p, own, address, err := Start(ctx, cfg, daemon.WholeMemory(cfg), log)
		if err != nil {
			return daemon.Service{}, err
		}
		stopReports, err := reportProxy(own, cfg, address)
		if err != nil {
			return daemon.Service{}, errors.Join(err, p.Close())
		}
		await := sync.OnceValue(func() error { return awaitProxy(ctx, p, log) })
		go await() // it logs why the masters refuse the proxy, also without a service manager
		return daemon.Service{
			Ready: daemon.LogReady(e, log, "proxy", "address", address.String(), "masters", cfg.MasterAddresses()),
			Does:  daemon.Duty{Needs: "a leading master", Await: func(context.Context) error { return await() }},
			Pages: daemon.PageService{Ready: p.Ready, Metrics: p.Metrics},
			Stop: func() error {
				defer stopReports()
				return p.Close()
			},
		}, nil
	})
}

// Start starts a proxy, and says how it calls the cluster and where it listens.
func Start(ctx context.Context, cfg *conf.Conf, share memory.Share, log *slog.Logger) (*Proxy, client.Config, net.Addr, error) {
	tcp := wire.TCP{Hosts: cfg.HostTable()}
	secured, err := daemon.ServerNetwork(ctx, cfg, tcp, pki.Worker, log)
	if err != nil {
		return nil, client.Config{}, nil, err
	}
	own, err := daemon.ClientConfig(cfg, log)
	if err != nil {
		return nil, own, nil, err
	}
	own.Network = secured
	o, err := FromConf(cfg, own)
	if err != nil {
		return nil, own, nil, err
	}
	o.Writes, o.Client.ReadAheadTotal = daemon.ConfiguredWrites(cfg), share.ProxyReadAhead()
	l, err := daemon.Admitting(cfg, tcp).Listen(Address(cfg))
	if errors.Is(err, syscall.EADDRINUSE) {
		err = fmt.Errorf("%s is in use: is another goosefs proxy running here? Stop it or choose another goosefs.proxy.web.port: %w", Address(cfg), syscall.EADDRINUSE)
	}
	if err != nil {
		return nil, own, nil, err
	}
	p, err := Serve(l, o)
	return p, own, l.Addr(), err
}

// awaitProxy returns when a proxy can verify requests, or ctx ends.
func awaitProxy(ctx context.Context, p *Proxy, log *slog.Logger) error {
	for told := ""; ; {
		err := p.Ready(ctx)
		if err == nil || ctx.Err() != nil {
			return ctx.Err()
		}
		if err.Error() != told {
			told = err.Error()
			log.Warn("the proxy cannot look up access keys yet", "err", err)
		}
		retry.Sleep(ctx, time.Second)
	}
}

// reportProxy sends a proxy's heartbeats to the masters, so that doctor misses it if it dies. stop tells them that it ends in order.
func reportProxy(own client.Config, cfg *conf.Conf, listens net.Addr) (stop func(), err error) {
	masters, err := client.New(own)
	if err != nil {
		return nil, err
	}
	address := listens.String()
	if tcp, ok := listens.(*net.TCPAddr); ok && tcp.IP.IsUnspecified() {
		address = wire.HostPort(daemon.SiteOf(conf.RoleProxy).Host(cfg), tcp.Port)
	}
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		defer masters.Close()
		masters.ReportProxy(ctx, address, func() (faults []*clusterpb.Fault) {
			for _, f := range hostcheck.CertificateFindings(cfg, conf.RoleProxy, time.Now()) {
				faults = append(faults, &clusterpb.Fault{Problem: f.Problem, Remedy: f.Remedy})
			}
			return faults
		})
	}()
	return func() {
		cancel()
		<-ended
	}, nil
}

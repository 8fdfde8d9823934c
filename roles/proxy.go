package roles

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
	"goosefs/internal/host/memory"
	"goosefs/internal/pki"
	"goosefs/internal/wire"
	"goosefs/roles/daemon"
	"goosefs/roles/proxy"

	"github.com/urfave/cli/v2"
)

func (e Env) proxyCommand() *cli.Command {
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
			if err := noArguments(c); err != nil {
				return err
			}
			return exit(e.runProxy(c.Context))
		},
	}
}

func (e Env) runProxy(ctx context.Context) error {
	return e.run(ctx, conf.RoleProxy, os.Stderr, func(ctx context.Context, cfg *conf.Conf, log *slog.Logger) (service, error) {
		paceGC(ctx, gcPercent)
		p, own, address, err := startProxy(ctx, cfg, wholeMemory(cfg), log)
		if err != nil {
			return service{}, err
		}
		stopReports, err := reportProxy(own, cfg, address)
		if err != nil {
			return service{}, errors.Join(err, p.Close())
		}
		await := sync.OnceValue(func() error { return awaitProxy(ctx, p, log) })
		go await() // it logs why the masters refuse the proxy, also without a service manager
		return service{
			ready: e.logReady(log, "proxy", "address", address.String(), "masters", cfg.MasterAddresses()),
			does:  duty{needs: "a leading master", await: func(context.Context) error { return await() }},
			pages: daemon.PageService{Ready: p.Ready, Metrics: p.Metrics},
			stop: func() error {
				defer stopReports()
				return p.Close()
			},
		}, nil
	})
}

// startProxy starts a proxy, and says how it calls the cluster and where it listens.
func startProxy(ctx context.Context, cfg *conf.Conf, share memory.Share, log *slog.Logger) (*proxy.Proxy, client.Config, net.Addr, error) {
	tcp := wire.TCP{Hosts: cfg.HostTable()}
	secured, err := serverNetwork(ctx, cfg, tcp, pki.Worker, log)
	if err != nil {
		return nil, client.Config{}, nil, err
	}
	own, err := clientConfig(cfg, log)
	if err != nil {
		return nil, own, nil, err
	}
	own.Network = secured
	o, err := proxy.FromConf(cfg, own)
	if err != nil {
		return nil, own, nil, err
	}
	o.Writes, o.Client.ReadAheadTotal = configuredWrites(cfg), share.ProxyReadAhead()
	l, err := admitting(cfg, tcp).Listen(proxy.Address(cfg))
	if errors.Is(err, syscall.EADDRINUSE) {
		err = fmt.Errorf("%s is in use: is another goosefs proxy running here? Stop it or choose another goosefs.proxy.web.port: %w", proxy.Address(cfg), syscall.EADDRINUSE)
	}
	if err != nil {
		return nil, own, nil, err
	}
	p, err := proxy.Serve(l, o)
	return p, own, l.Addr(), err
}

// awaitProxy returns when a proxy can verify requests, or ctx ends.
func awaitProxy(ctx context.Context, p *proxy.Proxy, log *slog.Logger) error {
	for told := ""; ; {
		err := p.Ready(ctx)
		if err == nil || ctx.Err() != nil {
			return ctx.Err()
		}
		if err.Error() != told {
			told = err.Error()
			log.Warn("the proxy cannot look up access keys yet", "err", err)
		}
		select {
		case <-ctx.Done():
		case <-time.After(time.Second):
		}
	}
}

package roles

import (
	"context"
	"log/slog"
	"net"
	"net/http"
	"os"

	"goosefs/internal/client"
	"goosefs/internal/conf"
	"goosefs/internal/wire"
	"goosefs/roles/console"
	"goosefs/roles/master"
)

// console starts the console of a master whose web port is open. It ends with ctx. It is nil if it is turned off, or no browser could reach it.
func (e Env) console(ctx context.Context, m *master.Master, cfg *conf.Conf, log *slog.Logger) http.Handler {
	if !cfg.Bool("goosefs.web.ui.enabled") || cfg.String(socketsProperty) != "" {
		return nil
	}
	masters, network, login := m.Reach()
	c, err := console.Start(ctx, console.Options{
		Client: client.Config{Masters: masters, Network: network, Login: login}, Visitors: m.Visitors(), Ready: m.Ready, Conf: cfg, Release: e.build(), Log: log,
	})
	if err != nil {
		log.Warn("cannot serve the console", "err", err)
		return nil
	}
	m.Visitors().Open(consoleURL(cfg))
	return c
}

// consoleURL is where a browser finds a master's console. A browser does not know the names of goosefs.network.hosts.
func consoleURL(cfg *conf.Conf) string {
	site := siteOf(conf.RoleMaster)
	host := cfg.String(site.bind)
	if host == "" || net.ParseIP(host).IsUnspecified() {
		host = site.host(cfg)
	}
	return "http://" + wire.TCP{Hosts: cfg.HostTable()}.Resolve(wire.HostPort(host, cfg.Int(site.port))) + "/"
}

// consoleHosts are the names under which browsers may reach a master's console.
func consoleHosts(cfg *conf.Conf) []string {
	site := siteOf(conf.RoleMaster)
	own, _ := os.Hostname() // without it, the other names do
	return append([]string{own, site.host(cfg), cfg.String(site.bind)}, cfg.List("goosefs.master.web.hosts")...)
}

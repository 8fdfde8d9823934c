package roles

import (
	"log/slog"
	"time"

	"goosefs/internal/conf"
	"goosefs/internal/host/hostcheck"
	"goosefs/internal/wire"
	"goosefs/roles/daemon"
	"goosefs/roles/daemon/metrics"
	"goosefs/roles/worker"
)

// webSite is where a process serves its pages.
type webSite struct {
	role       string
	port, bind string                  // properties
	host       func(*conf.Conf) string // unless there is an address to bind to
}

// siteOf is that of a process of the given role.
func siteOf(role conf.Role) webSite {
	outward := func(c *conf.Conf) string {
		host, _ := worker.OwnAddress(wire.TCP{Hosts: c.HostTable()}, c.MasterAddresses())
		return host
	}
	switch role {
	case conf.RoleMaster:
		return webSite{"master", "goosefs.master.web.port", "goosefs.master.web.bind.host", func(c *conf.Conf) string { return c.String("goosefs.master.hostname") }}
	case conf.RoleProxy:
		return webSite{"proxy", "goosefs.proxy.metrics.port", "goosefs.proxy.web.bind.host", outward}
	case conf.RoleWorker:
		return webSite{"worker", "goosefs.worker.web.port", "goosefs.worker.web.bind.host", func(c *conf.Conf) string {
			if host := c.String("goosefs.worker.hostname"); host != "" {
				return host
			}
			return outward(c)
		}}
	}
	return webSite{"mount", "goosefs.fuse.web.port", "goosefs.fuse.web.bind.host", outward}
}

// pages serves the pages of a process, unless its port is 0. Nothing depends on them: if they cannot be served, that is a
// warning.
func (e Env) pages(role conf.Role, cfg *conf.Conf, log *slog.Logger) *daemon.PageServer {
	site := siteOf(role)
	port := cfg.Int(site.port)
	if port == 0 {
		return nil
	}
	host := cfg.String(site.bind)
	if host == "" {
		host = site.host(cfg)
	}
	l, err := network(cfg, wire.TCP{Hosts: cfg.HostTable()}).Listen(wire.HostPort(host, port))
	if listensElsewhere(err) {
		log.Warn("cannot serve metrics and health checks: the address is not one of this host", "err", err)
		return nil
	}
	if err != nil {
		log.Warn("cannot serve metrics and health checks; choose another "+site.port+", or 0 for none", "err", err)
		return nil
	}
	log.Debug("metrics and health checks are served", "address", l.Addr())
	return daemon.ServePages(l, daemon.PageOptions{Role: site.role, Version: e.Version, Release: e.Release, Profiles: cfg.Bool("goosefs.web.profile.enabled"), Log: log})
}

// withCertificates adds the state of a process's certificates to its metrics, which may be nil.
func withCertificates(others func(*metrics.Page), cfg *conf.Conf, role conf.Role) func(*metrics.Page) {
	return func(p *metrics.Page) {
		if others != nil {
			others(p)
		}
		p.Gauge("goosefs_certificate_problems", "Certificates of this process that cannot be used, or are near their end and were not renewed.",
			float64(len(hostcheck.CertificateFindings(cfg, role, time.Now()))))
	}
}

package console

import (
	"context"
	"log/slog"
	"net/http"

	"goosefs/internal/client"
	"goosefs/internal/conf"
	"goosefs/roles/daemon"
	"goosefs/roles/master"
)

// Of returns the console of a master. Its handler is nil if the console is turned off, or no browser could reach it.
func Of(m *master.Master, build daemon.Build) daemon.Console {
	return func(ctx context.Context, cfg *conf.Conf, log *slog.Logger) http.Handler {
		if !cfg.Bool("goosefs.web.ui.enabled") || cfg.String(daemon.SocketsProperty) != "" {
			return nil
		}
		masters, network, login := m.Reach()
		c, err := Start(ctx, Options{
			Client: client.Config{Masters: masters, Network: network, Login: login}, Visitors: m.Visitors(), Ready: m.Ready, Conf: cfg, Release: build.Name(), Log: log,
		})
		if err != nil {
			log.Warn("cannot serve the console", "err", err)
			return nil
		}
		m.Visitors().Open(daemon.ConsoleURL(cfg))
		return c
	}
}

package roles

import (
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"time"

	"goosefs/internal/conf"
	"goosefs/internal/wire"
	"goosefs/roles/daemon"
)

const profileProperty = "goosefs.profile.address"

// profile serves the profiles of the Go runtime (net/http/pprof) at the configured address, if there is one. Only this host
// may read them, because they show names and addresses. stop ends it.
func profile(cfg *conf.Conf, log *slog.Logger) (stop func(), err error) {
	addr := cfg.String(profileProperty)
	if addr == "" {
		return func() {}, nil
	}
	if err := loopback(addr); err != nil {
		return nil, err
	}
	l, err := admitting(cfg, wire.TCP{}).Listen(addr)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", profileProperty, err)
	}
	mux := http.NewServeMux()
	daemon.Profiles(mux)
	server := &http.Server{Handler: mux, ReadHeaderTimeout: 10 * time.Second}
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		if err := server.Serve(l); !errors.Is(err, http.ErrServerClosed) {
			log.Warn("cannot serve profiles any longer", "err", err)
		}
	}()
	log.Info("profiles are served", "address", l.Addr())
	return func() {
		server.Close() // of the listener: nothing depends on it
		<-ended
	}, nil
}

// loopback refuses addresses that other hosts can reach.
func loopback(addr string) error {
	host, _, err := net.SplitHostPort(addr)
	ip := net.ParseIP(host)
	if err != nil || host != "localhost" && (ip == nil || !ip.IsLoopback()) {
		return fmt.Errorf("%s=%s: want a loopback address, such as 127.0.0.1:6060", profileProperty, addr)
	}
	return nil
}

package roles

import (
	"context"
	"net"
	"time"

	"goosefs/internal/client"
	"goosefs/internal/conf"
	"goosefs/internal/host/hostcheck"
	"goosefs/internal/wire"
)

// reportProxy sends a proxy's heartbeats to the masters, so that doctor misses it if it dies. stop tells them that it ends in order.
func reportProxy(own client.Config, cfg *conf.Conf, listens net.Addr) (stop func(), err error) {
	masters, err := client.New(own)
	if err != nil {
		return nil, err
	}
	address := listens.String()
	if tcp, ok := listens.(*net.TCPAddr); ok && tcp.IP.IsUnspecified() {
		address = wire.HostPort(siteOf(conf.RoleProxy).host(cfg), tcp.Port)
	}
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		defer masters.Close()
		masters.ReportProxy(ctx, address, func() (faults []client.Fault) {
			for _, f := range hostcheck.CertificateFindings(cfg, conf.RoleProxy, time.Now()) {
				faults = append(faults, client.Fault{Problem: f.Problem, Remedy: f.Remedy})
			}
			return faults
		})
	}()
	return func() {
		cancel()
		<-ended
	}, nil
}

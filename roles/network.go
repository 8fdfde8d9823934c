package roles

import (
	"context"
	"log/slog"

	"goosefs/internal/conf"
	"goosefs/internal/pki"
	"goosefs/internal/wire"
	"goosefs/roles/certs"
	"goosefs/roles/daemon"
)

const socketsProperty = "goosefs.network.socket.folder"

// network is how the processes of a cluster reach each other: by tcp, unless they are configured to use Unix sockets.
func network(c *conf.Conf, tcp wire.Network) wire.Network {
	if dir := c.String(socketsProperty); dir != "" {
		return wire.Unix{Dir: dir}
	}
	return admitting(c, tcp)
}

// serverNetwork is the network of a master or a worker. Its certificate is kept fresh until ctx ends.
func serverNetwork(ctx context.Context, c *conf.Conf, tcp wire.Network, role pki.Role, log *slog.Logger) (wire.Network, error) {
	if err := awaitCertificate(ctx, c, role, log); err != nil {
		return nil, err
	}
	n, err := certs.Secure(c, network(c, tcp), role, log)
	if err == nil {
		go certs.Keep(ctx, n, c.MasterAddresses(), log)
		vouch(ctx, c, n, log)
	}
	return n, err
}

// clientNetwork is that of a command or a mount.
func clientNetwork(c *conf.Conf, log *slog.Logger) (wire.Network, error) {
	n, err := certs.Secure(c, network(c, wire.TCP{Hosts: c.HostTable(), Domain: c.String("goosefs.network.domain")}), pki.Client, log)
	certs.UseVouchers(n, daemon.Trusted)
	return n, err
}

package roles

import (
	"goosefs/conf"
	"goosefs/wire"
)

const socketsProperty = "goosefs.network.socket.folder"

// network is how the processes of a cluster reach each other: by tcp, unless they are configured to use Unix sockets.
func network(c *conf.Conf, tcp wire.Network) wire.Network {
	if dir := c.String(socketsProperty); dir != "" {
		return wire.Unix{Dir: dir}
	}
	return tcp
}

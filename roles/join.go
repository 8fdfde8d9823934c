package roles

import (
	"errors"
	"io"
	"net"
	"slices"

	"goosefs/client"
	"goosefs/conf"
	"goosefs/roles/internal/join"
	"goosefs/roles/master"
	"goosefs/wire"

	"github.com/urfave/cli/v2"
)

func (e Env) joinCommands() []*cli.Command {
	return join.Commands(join.Deps{
		Properties: e.Properties, SetAside: master.SetAside, FindSelf: listedName,
		IsLocal: func(host string) bool { return slices.ContainsFunc(lookupHost(host), isOwnAddress) },
		Open: func(c *conf.Conf, network wire.Network) (*client.FS, error) {
			o, err := clientConfig(c, logger(c, io.Discard))
			if err != nil {
				return nil, err
			}
			if network != nil {
				o.Network = network
			}
			o.RetryFor, o.RefusedFor = commandTimeout, refusedTimeout
			return client.New(o)
		},
	})
}

// listedName returns this host's name in the list of masters, or "" if it is not there.
func listedName(c *conf.Conf) (string, error) {
	detected, err := detectMaster(c)
	if errors.Is(err, errNotListed) {
		return "", nil
	}
	if name := detected.Properties[masterHostname]; name != "" || err != nil {
		return name, err
	}
	for _, addr := range c.JournalAddresses() {
		if host, _, _ := net.SplitHostPort(addr); host == c.String(masterHostname) {
			return host, nil
		}
	}
	return "", nil
}

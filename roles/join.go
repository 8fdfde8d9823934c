package roles

import (
	"cmp"
	"errors"
	"io"
	"net"
	"slices"

	"goosefs/blockcache"
	"goosefs/internal/client"
	"goosefs/internal/conf"
	"goosefs/internal/wire"
	"goosefs/roles/join"
	"goosefs/roles/master"
	"goosefs/roles/master/offline"
	"goosefs/roles/worker"

	"github.com/urfave/cli/v2"
)

func (e Env) joinCommands() []*cli.Command {
	return join.Commands(join.Deps{
		Properties: e.Properties, SetAside: master.SetAside, FindSelf: listedName,
		IsLocal:  func(host string) bool { return slices.ContainsFunc(lookupHost(host), isOwnAddress) },
		Resolves: func(host string) bool { return len(lookupHost(host)) > 0 },
		CheckMaster: func(c *conf.Conf) (offline.Journal, error) {
			o, err := master.FromConf(c, e.Version, logger(c, io.Discard))
			if err != nil {
				return offline.Journal{}, err
			}
			return master.Check(o)
		},
		CheckWorker: func(c *conf.Conf, former []string) ([]string, error) {
			o, err := worker.FromConf(c, logger(c, io.Discard))
			if err != nil {
				return nil, err
			}
			return blockcache.Check(o.Cache, former)
		},
		Ports: portsOf, ExplainStart: explainStart,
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

// portsOf returns what a role listens on.
func portsOf(c *conf.Conf, role conf.Role) ([]join.Port, error) {
	web := siteOf(role).port
	ports := []join.Port{{Property: web, Address: wire.HostPort("", c.Int(web)), Optional: true}}
	add := func(property, address string, binds ...string) {
		host, port, _ := net.SplitHostPort(address)
		ports = append(ports, join.Port{Property: property, Address: net.JoinHostPort(cmp.Or(append(binds, host)...), port)})
	}
	switch role {
	case conf.RoleMaster:
		o, err := master.FromConf(c, "", logger(c, io.Discard))
		if err != nil {
			return nil, err
		}
		self := o.Masters[slices.IndexFunc(o.Masters, func(m master.Member) bool { // FromConf has found it
			host, _, _ := net.SplitHostPort(m.Journal)
			return host == o.Name
		})]
		add("goosefs.master.rpc.port", self.Address, o.Bind)
		add("goosefs.master.embedded.journal.port", self.Journal, o.JournalBind, o.Bind)
	case conf.RoleWorker:
		const port = "goosefs.worker.rpc.port"
		add(port, wire.HostPort(c.String("goosefs.worker.hostname"), c.Int(port)), c.String("goosefs.worker.bind.host"))
	}
	return ports, nil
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

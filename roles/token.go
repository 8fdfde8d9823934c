package roles

import (
	"cmp"
	"context"
	"log/slog"
	"net"
	"os"
	"strings"

	"goosefs/internal/conf"
	"goosefs/internal/pki"
	"goosefs/internal/wire"
	"goosefs/internal/wire/enroll"
)

const tokenFileProperty = "goosefs.security.token.file"

// awaitCertificate returns when a process that was given a token has a certificate for its role.
func awaitCertificate(ctx context.Context, c *conf.Conf, role pki.Role, log *slog.Logger) error {
	if c.String(socketsProperty) != "" || c.String(tokenFileProperty) == "" {
		return nil
	}
	host, _ := os.Hostname()
	manager := newManager(log)
	p := enroll.Process{
		Network: wire.TCP{Hosts: c.HostTable()}, TokenFile: c.String(tokenFileProperty), Folder: c.String(tlsFolderProperty),
		Name: cmp.Or(c.String("goosefs.worker.hostname"), host), Role: role, Masters: c.MasterAddresses(), Log: log,
		Waiting: func(what string) { manager.tell(manager.Waiting(what)) },
	}
	if role != pki.Master {
		err := p.Run(ctx)
		if err == nil && strings.EqualFold(c.String(tlsModeProperty), "REQUIRED") {
			_ = enroll.NoteMasters(p.Folder, p.Masters) // without it, commands that name the masters need the mode too
		}
		return err
	}
	p.Name, p.Masters = c.String(masterHostname), c.JournalAddresses()
	for _, addr := range p.Masters {
		if name, port, _ := net.SplitHostPort(addr); name == p.Name && (p.Own == "" || port == c.String("goosefs.master.embedded.journal.port")) {
			bind := cmp.Or(c.String("goosefs.master.embedded.journal.bind.host"), c.String("goosefs.master.bind.host"), name)
			p.Own, p.Listen = addr, net.JoinHostPort(bind, port)
		}
	}
	return explainStart(p.Run(ctx), conf.RoleMaster, c)
}

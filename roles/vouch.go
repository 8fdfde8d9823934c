package roles

import (
	"cmp"
	"context"
	"log/slog"
	"os"
	"strconv"

	"goosefs/internal/conf"
	"goosefs/internal/host"
	"goosefs/internal/wire"
	"goosefs/internal/wire/auth"
	"goosefs/roles/certs"
)

// vouch has a process that was given a token vouch for the users of its host, until ctx ends. Where certificates are handed out otherwise, as
// on Kubernetes, the host's users need not be the cluster's.
func vouch(ctx context.Context, c *conf.Conf, network wire.Network, log *slog.Logger) {
	if c.String(tokenFileProperty) != "" && c.Bool("goosefs.security.authentication.kernel.enabled") && !c.Bool(auth.OwnerOnlyProperty) {
		certs.Vouch(ctx, network, vouchedName, log)
	}
}

// vouchedName is the name of a user, or else the number. It is empty for root and this process's user, who can read the host's certificate.
func vouchedName(uid int) string {
	if uid == 0 || uid == os.Geteuid() {
		return ""
	}
	name, _ := host.UserName(strconv.Itoa(uid))
	return cmp.Or(name, strconv.Itoa(uid))
}

package join

import (
	"context"
	"slices"
	"strings"
	"time"

	"goosefs/client"
	"goosefs/conf"
)

const (
	permissionsProperty = "goosefs.security.authorization.permission.enabled"

	// permissionsWait bounds the question to the masters. A cluster that does not answer yet is new, or another join will ask it.
	permissionsWait = 3 * time.Second
)

// advisePermissions names the risk of a cluster with TLS that enforces no permissions.
func (h *host) advisePermissions(ctx context.Context, p plan) {
	c, err := p.conf(conf.RoleUser)
	if err != nil || strings.EqualFold(c.String(modeProperty), modeOff) {
		return
	}
	f, err := h.Open(c, nil)
	if err != nil { // the host has no certificate yet
		return
	}
	defer f.Close()
	ctx, cancel := context.WithTimeout(ctx, permissionsWait)
	defer cancel()
	leader, err := f.Leader(ctx)
	if err != nil {
		return
	}
	if described, err := f.Process(ctx, leader); err == nil && !enforces(described.Properties) {
		h.say("Permissions are off in this cluster, so any user of a joined host can read, change and remove all files with goosefs fs. "+
			"To turn them on, run goosefs join on each master again, with its flags and -D%s=true.", permissionsProperty)
	}
}

func enforces(properties []client.Property) bool {
	return slices.ContainsFunc(properties, func(p client.Property) bool {
		return p.Name == permissionsProperty && strings.EqualFold(p.Value, "true")
	})
}

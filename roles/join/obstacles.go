package join

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"goosefs/internal/conf"
	"goosefs/internal/pki"
	"goosefs/internal/wire"
	"goosefs/internal/wire/enroll"
)

// unresolved returns the masters whose names have no address.
func (h *localHost) unresolved(c *conf.Conf) []string {
	hosts := slices.Clone(c.JournalAddresses())
	var lookups sync.WaitGroup
	for i, addr := range hosts {
		lookups.Go(func() {
			if hosts[i] = hostOf(addr); h.Resolves(cmp.Or(c.HostTable()[hosts[i]], hosts[i])) {
				hosts[i] = ""
			}
		})
	}
	lookups.Wait()
	return slices.DeleteFunc(hosts, func(host string) bool { return host == "" })
}

// checkNames refuses to take a host for no master because its name in the list does not resolve yet.
func (h *localHost) checkNames(c *conf.Conf, listed, wasMaster bool) error {
	own, _ := os.Hostname()
	short := func(name string) string {
		first, _, _ := strings.Cut(strings.ToLower(name), ".")
		return first
	}
	names := h.unresolved(c)
	i := slices.IndexFunc(names, func(name string) bool { return short(name) == short(own) })
	switch {
	case len(names) == 0:
	case !listed && (i >= 0 || wasMaster):
		return fmt.Errorf("%s does not resolve, and may be this host: correct --masters, DNS or /etc/hosts, and run the command again", names[max(i, 0)])
	case !listed:
		h.say("warning: no address is known for %s. If that is this host, run the command again when DNS or /etc/hosts has it.", strings.Join(names, ", "))
	default:
		h.say("warning: no address is known for %s: correct --masters, DNS or /etc/hosts.", strings.Join(names, ", "))
	}
	return nil
}

// obstacle is why this host cannot form a cluster with a master that runs.
type obstacle struct {
	cause string
	total bool // it cannot use that master even if that serves
}

// obstacles returns them by journal address.
func obstacles(ctx context.Context, c *conf.Conf, role pki.Role) map[string]obstacle {
	found, journals := map[string]obstacle{}, c.JournalAddresses()
	if strings.EqualFold(c.String(modeProperty), modeOff) {
		return found
	}
	has, _ := enroll.Installed(c.String(folderProperty))
	if token, _, err := enroll.ReadTokenFile(tokenPath); err == nil && has == nil && token.IsCluster() {
		for _, a := range askJournals(ctx, c, token, role) {
			if a.State == enroll.Refused {
				found[a.Address] = obstacle{cause: hostOf(a.Address) + " has another token than this host: give all hosts the same, and run goosefs join again where it was wrong."}
			}
		}
	}
	for _, a := range enroll.Survey(ctx, wire.TCP{Hosts: c.HostTable()}, c.MasterAddresses()) {
		i := slices.IndexFunc(journals, func(addr string) bool { return hostOf(addr) == hostOf(a.Address) })
		if i >= 0 && has != nil && a.Authority != "" && !trustsAny(has, enroll.Answers{a}) {
			found[journals[i]] = obstacle{hostOf(a.Address) + " has the certificates of another cluster.", true}
		}
	}
	for i, k := range readClocks(ctx, c, journals) {
		switch invalid := k.shows != nil && !enroll.IsValid(k.shows, time.Now()); {
		case journals[i] == ownJournal(c):
		case k.differs():
			found[journals[i]] = obstacle{"The clocks differ: " + k.String() + ". Set the one that is wrong, and run goosefs join again there.", invalid}
		case invalid:
			found[journals[i]] = obstacle{"The certificate of " + k.host + " is not valid at this time, as after a wrong clock: run goosefs join again there.", true}
		}
	}
	return found
}

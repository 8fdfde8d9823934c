package join

import (
	"context"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"goosefs/internal/conf"
	"goosefs/internal/host"
	"goosefs/internal/pki"
	"goosefs/internal/proc"
	"goosefs/internal/wire"
)

// start brings the units up to date, one after the other. Once one of them waits for other hosts, the rest are only queued.
func (h *localHost) start(ctx context.Context, p plan, fingerprints map[string]string) error {
	missing := "" // the masters without which the cluster cannot serve
	seen := openPorts{}
	for _, v := range p.services {
		was, err := show(v.name)
		if err != nil {
			return err
		}
		if !was.ready() && v.role == conf.RoleMaster {
			seen.probe(ctx, v.conf)
		}
		began, changed, outcome := time.Now(), p.Started[v.name] != fingerprints[v.name], "is running, unchanged"
		switch {
		case changed && was.ready() && v.role == conf.RoleFuse && v.mountsAs(was.pid, p.Mount):
			if missing != "" {
				h.say("%s goes on as it was. Run goosefs join again when the cluster serves.", v.name)
				continue
			}
			outcome, err = "has been updated in place", h.replaceServer(ctx, v, was.pid, p.Mount)
		case changed && was.pid != 0:
			outcome, err = "has been restarted", systemctl("restart", "--no-block", "--", v.name)
		case !was.ready() && (was.sub == "auto-restart" || was.pid != 0 && p.security.waited):
			outcome, err = "is running", systemctl("restart", "--no-block", "--", v.name)
		case !was.ready():
			outcome, err = "is running", systemctl("start", "--no-block", "--", v.name)
		}
		if err != nil {
			return err
		}
		p.Started[v.name] = fingerprints[v.name]
		if err := p.record.write(); err != nil {
			return err
		}
		if missing != "" {
			continue
		}
		if missing, err = h.await(ctx, v, p.security.role, began, seen); err != nil {
			return err
		}
		if missing == "" && v.role == conf.RoleMaster {
			err = h.awaitVote(ctx, v.conf)
		}
		if err != nil {
			return err
		}
		if missing == "" {
			h.say("%s %s.", v.name, outcome)
		}
	}
	if missing != "" {
		h.say("This host is set up, and waits for %s. It starts by itself when goosefs join has run there.", missing)
	}
	return nil
}

// When a unit that waits is looked into: whether the cluster can serve at all, and what its log says.
const (
	firstLook = 300 * time.Millisecond
	lookEvery = time.Second
	explainAt = 3 * time.Second
)

// await returns when a unit is ready, or else names the masters without which it cannot be.
func (h *localHost) await(ctx context.Context, v service, role pki.Role, began time.Time, seen openPorts) (missing string, err error) {
	last, said, look := unitState{restarts: -1}, map[string]bool{"": true}, began.Add(firstLook)
	sayOnce := func(text string) {
		if !said[text] {
			said[text] = true
			h.say("%s: %s", v.name, text)
		}
	}
	for deadline := time.Now().Add(h.wait); ; {
		now, err := show(v.name)
		switch {
		case err != nil:
			return "", err
		case now.ready():
			return "", nil
		case !now.busy && (now.active == "failed" || now.active == "inactive" || now.sub == "auto-restart"), last.restarts >= 0 && now.restarts > last.restarts:
			return "", fmt.Errorf("%s has failed: %s\nSee journalctl -u '%[1]s'. Correct that, and run goosefs join again", v.name, lastWarning(v.name, began.Add(-lookEvery*2)))
		case now.active == "deactivating": // a worker may have much to hand over
			deadline = time.Now().Add(h.wait)
		case time.Now().After(deadline):
			return "", fmt.Errorf("%s is not ready after %s, and keeps trying: %s\nSee journalctl -u '%[1]s'", v.name, h.wait, now.status)
		}
		if last = now; time.Now().After(look) {
			look = time.Now().Add(lookEvery)
			slow := time.Since(began) > explainAt
			if now.sub == "start" && (strings.HasPrefix(now.status, "waiting") || slow) {
				var causes []string
				if missing, causes = missingMasters(ctx, v.conf, role, seen); missing != "" {
					for _, cause := range causes {
						h.say("%s", cause)
					}
					return missing, nil
				}
				if v.role == conf.RoleMaster {
					if err := h.enterQuorum(ctx, v.conf); err != nil {
						return "", err
					}
				}
			}
			if slow {
				sayOnce(now.status)
				sayOnce(lastWarning(v.name, began))
			}
		}
		if err := pause(ctx); err != nil {
			return "", err
		}
	}
}

// openPorts are the ports of masters that have been open at some time during this join. A master closes its journal's port for a moment when
// it gets its certificate, and must not count as missing then.
type openPorts map[string]bool

// probe adds the ports that are open now. It returns whether each has been open: the journals' ports, and then those for clients.
func (seen openPorts) probe(ctx context.Context, c *conf.Conf) (open []bool) {
	network, addresses := wire.TCP{Hosts: c.HostTable()}, slices.Concat(c.JournalAddresses(), c.MasterAddresses())
	open = make([]bool, len(addresses))
	var dials sync.WaitGroup
	for i, addr := range addresses {
		if open[i] = seen[addr]; open[i] {
			continue
		}
		dials.Go(func() {
			ctx, cancel := context.WithTimeout(ctx, lookEvery)
			defer cancel()
			if conn, err := network.Dial(ctx, addr); err == nil {
				open[i] = true
				conn.Close()
			}
		})
	}
	dials.Wait()
	for i, addr := range addresses {
		seen[addr] = open[i]
	}
	return open
}

// missingMasters names the masters that the cluster cannot serve without; empty if enough of them run. It also says why some that run
// are of no use.
func missingMasters(ctx context.Context, c *conf.Conf, role pki.Role, seen openPorts) (missing string, causes []string) {
	journals, open := c.JournalAddresses(), seen.probe(ctx, c)
	found := obstacles(ctx, c, role)
	for i, addr := range journals {
		if o, is := found[addr]; is {
			open[i], causes = false, append(causes, o.cause)
			if client := len(journals) + i; o.total && client < len(open) {
				open[client] = false
			}
		}
	}
	return decideMissing(journals, open[:len(journals)], open[len(journals):]), causes
}

// decideMissing is missingMasters, given which ports are open. A master opens that for clients only as a member of a cluster, and a host that is no
// master may be shut out of the journal's. A new cluster needs a majority with the first master in it.
func decideMissing(journals []string, journalOpen, clientOpen []bool) string {
	var absent []string
	firstAbsent := ""
	for i, addr := range journals {
		if journalOpen[i] || i < len(clientOpen) && clientOpen[i] {
			continue
		}
		host, _, _ := net.SplitHostPort(addr)
		if absent = append(absent, host); addr == slices.Min(journals) && !slices.Contains(clientOpen, true) {
			firstAbsent = host
		}
	}
	switch more := len(journals)/2 + 1 - (len(journals) - len(absent)); {
	case len(absent) == 0:
		return ""
	case more == len(absent):
		return strings.Join(absent, " and ")
	case firstAbsent != "" && more <= 1:
		return firstAbsent + ", the first master"
	case firstAbsent != "":
		return fmt.Sprintf("%s and %d more of the masters", firstAbsent, more-1)
	case more > 0:
		return fmt.Sprintf("%d of the masters %s", more, strings.Join(absent, ", "))
	}
	return ""
}

// mountsAs reports whether a running mount has the unit's program and options, so that it needs no new mount.
func (v service) mountsAs(pid int, point string) bool {
	withoutToken := func(args []string) []string {
		return slices.DeleteFunc(args, func(arg string) bool { return arg == tokenArgument })
	}
	return slices.Equal(withoutToken(commandLine(pid)), withoutToken(slices.Concat([]string{v.options.Program, "fuse"}, v.options.Arguments, []string{point})))
}

// replaceServer has the holder of a mount start the installed program with the present properties. Open files stay open where the kernel allows that.
func (h *localHost) replaceServer(ctx context.Context, v service, holder int, point string) error {
	began, old := time.Now(), serverOf(holder)
	if old == 0 {
		return systemctl("restart", "--no-block", "--", v.name)
	}
	if err := syscall.Kill(old, syscall.SIGTERM); err != nil && err != syscall.ESRCH {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, h.wait)
	defer cancel()
	for serverOf(holder) == old && pause(ctx) == nil {
	}
	answered := make(chan struct{})
	go func() {
		defer close(answered)
		for syscall.Statfs(point, new(syscall.Statfs_t)) != nil && pause(ctx) == nil { // only a server can answer it
		}
	}()
	select {
	case <-answered:
	case <-ctx.Done():
	}
	switch {
	case ctx.Err() != nil:
		return fmt.Errorf("%s has not taken over its mount yet: %s", v.name, lastWarning(v.name, began))
	case slices.ContainsFunc(proc.Fallbacks(), func(f proc.Fallback) bool { return f.Point == point }):
		return fmt.Errorf("the new program cannot take over the mount, so the earlier one serves it again: see journalctl -u '%s'", v.name)
	}
	return nil
}

// serverOf returns the child that serves a holder's mount, or 0.
func serverOf(holder int) int {
	stats, _ := host.FindIn("/proc", "[0-9]*/stat")
	for _, path := range stats {
		text, _ := os.ReadFile(path)
		fields := strings.Fields(string(text[strings.LastIndexByte(string(text), ')')+1:])) // state, parent
		pid, _ := strconv.Atoi(filepath.Base(filepath.Dir(path)))
		if len(fields) > 1 && fields[1] == strconv.Itoa(holder) && slices.Contains(commandLine(pid), "serve-mount") {
			return pid
		}
	}
	return 0
}

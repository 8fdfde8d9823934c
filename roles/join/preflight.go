package join

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/http"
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

// Port is an address that a process listens on.
type Port struct {
	Property string // that sets its number
	Address  string // without a host if the process chooses that
	Optional bool   // the process runs without it
}

// checkPorts refuses ports that the units could not open. Those of the processes that they replace count as free.
func (h *localHost) checkPorts(s *setup, running []predecessor) error {
	taken := map[int]Port{}
	for _, role := range s.roles() {
		c, err := s.conf(role)
		if err != nil {
			return err
		}
		ports, err := h.Ports(c, role)
		if err != nil {
			return err
		}
		for _, p := range ports {
			_, text, _ := net.SplitHostPort(p.Address)
			number, _ := strconv.Atoi(text)
			if other, twice := taken[number]; twice && number != 0 && !(p.Optional && other.Optional) {
				return fmt.Errorf("%s and %s are both %d: choose another port for one", other.Property, p.Property, number)
			}
			if taken[number] = p; p.Optional || number == 0 {
				continue
			}
			holders := listeners(number)
			unit, _ := show(s.unit(role)) // a dry run needs no systemd
			ours := slices.ContainsFunc(holders, func(pid int) bool {
				return pid == unit.pid || slices.ContainsFunc(running, func(r predecessor) bool { return r.PID == pid && r.Role == string(role) })
			})
			l, err := wire.TCP{Hosts: c.HostTable()}.Listen(p.Address)
			switch {
			case err == nil:
				l.Close()
			case errors.As(err, new(*net.DNSError)):
				return fmt.Errorf("the %s listens on %s, which does not resolve: correct that name, DNS or /etc/hosts, and run the command again", role, hostOf(p.Address))
			case !errors.Is(err, syscall.EADDRINUSE):
				return fmt.Errorf("the %s would not start: %w", role, h.ExplainStart(err, role, c))
			case !ours && len(holders) > 0: // without a holder, a unit has been restarting
				return fmt.Errorf("port %d is in use by process %d (%s): stop that, or choose another %s", number, holders[0], filepath.Base(commandLine(holders[0])[0]), p.Property)
			}
			if !ours && isPrivileged(number) && !mayBindPrivileged(s.unit(role)) {
				return fmt.Errorf("only root can listen on port %d, and the %s does not run as root: choose another %s", number, role, p.Property)
			}
		}
	}
	return nil
}

func isPrivileged(port int) bool {
	text, _ := os.ReadFile("/proc/sys/net/ipv4/ip_unprivileged_port_start")
	first, _ := strconv.Atoi(strings.TrimSpace(string(text)))
	return port < first
}

func mayBindPrivileged(unit string) bool {
	out, _ := run("systemctl", "show", "--property=AmbientCapabilities", "--", unit)
	return strings.Contains(out, "cap_net_bind_service")
}

// listeners returns the processes that listen on a TCP port.
func listeners(port int) (pids []int) {
	const listening = "0A"
	var sockets []string
	for _, table := range []string{"/proc/net/tcp", "/proc/net/tcp6"} {
		text, _ := os.ReadFile(table)
		for line := range strings.Lines(string(text)) {
			if f := strings.Fields(line); len(f) > 9 && f[3] == listening && strings.HasSuffix(f[1], fmt.Sprintf(":%04X", port)) {
				sockets = append(sockets, "socket:["+f[9]+"]")
			}
		}
	}
	if len(sockets) == 0 {
		return nil
	}
	processes, _ := host.FindIn("/proc", "[0-9]*")
	for _, path := range processes {
		pid, _ := strconv.Atoi(filepath.Base(path))
		if slices.ContainsFunc(openFiles(pid), func(file string) bool { return slices.Contains(sockets, file) }) {
			pids = append(pids, pid)
		}
	}
	return pids
}

// openFiles returns what the descriptors of a process lead to.
func openFiles(pid int) (files []string) {
	links, _ := host.FindIn(fmt.Sprintf("/proc/%d/fd", pid), "*")
	for _, link := range links {
		if file, err := os.Readlink(link); err == nil {
			files = append(files, file)
		}
	}
	return files
}

// lockedFolders returns the folders in which a process has the lock file of a cache open.
func lockedFolders(pid int) (folders []string) {
	for _, file := range openFiles(pid) {
		if filepath.Base(file) == "lock" {
			folders = append(folders, filepath.Dir(file))
		}
	}
	return folders
}

// clock is what a master tells of its time, unverified.
type clock struct {
	host  string
	ahead time.Duration     // of this host's; zero if it does not tell
	shows *x509.Certificate // nil if it does not answer with TLS
}

func (k clock) differs() bool { return k.ahead.Abs() > enroll.ClockTolerance }

func (k clock) String() string {
	side := "behind"
	if k.ahead < 0 {
		side = "ahead of"
	}
	return fmt.Sprintf("this host's clock is %s %s that of %s", k.ahead.Abs().Round(time.Minute), side, k.host)
}

// readClocks asks the masters at some addresses. The time comes from their web ports, which answer whatever the clocks say.
func readClocks(ctx context.Context, c *conf.Conf, addresses []string) []clock {
	ctx, cancel := context.WithTimeout(ctx, lookEvery)
	defer cancel()
	network := wire.TCP{Hosts: c.HostTable()}
	web := &http.Transport{DisableKeepAlives: true, DialContext: func(ctx context.Context, _, addr string) (net.Conn, error) { return network.Dial(ctx, addr) }}
	clocks := make([]clock, len(addresses))
	var asking sync.WaitGroup
	for i, addr := range addresses {
		k := &clocks[i]
		k.host = hostOf(addr)
		asking.Go(func() {
			request, err := http.NewRequestWithContext(ctx, http.MethodHead, "http://"+wire.HostPort(k.host, c.Int("goosefs.master.web.port"))+"/healthz", nil)
			if err != nil {
				return
			}
			if reply, err := web.RoundTrip(request); err == nil {
				reply.Body.Close()
				if at, err := http.ParseTime(reply.Header.Get("Date")); err == nil {
					k.ahead = time.Until(at)
				}
			}
		})
		asking.Go(func() {
			raw, err := network.Dial(ctx, addr)
			if err != nil {
				return
			}
			defer raw.Close()
			if conn := tls.Client(raw, &tls.Config{MinVersion: tls.VersionTLS13, InsecureSkipVerify: true}); conn.HandshakeContext(ctx) == nil {
				k.shows = conn.ConnectionState().PeerCertificates[0]
			}
		})
	}
	asking.Wait()
	return clocks
}

// checkClocks refuses to go on if this host could not accept any of the masters that answer. issuer says that it has the authority's key. Such
// hosts mend their own certificates one after the other, so the first must go on: if the clocks agree by now, or if nothing is at stake.
func checkClocks(clocks []clock, now time.Time, issuer bool, unused func() bool) error {
	clocks = slices.DeleteFunc(slices.Clone(clocks), func(k clock) bool { return k.shows == nil })
	if len(clocks) == 0 || slices.ContainsFunc(clocks, func(k clock) bool { return enroll.IsValid(k.shows, now) }) {
		return nil
	}
	const remedy = "set the clocks, as with timedatectl set-ntp true, and run goosefs join again, first on the masters"
	switch i, k := slices.IndexFunc(clocks, clock.differs), clocks[0]; {
	case issuer && (i < 0 || unused()):
		return nil
	case i >= 0:
		return fmt.Errorf("%s, so the masters' certificates are not valid here: %s", clocks[i], remedy)
	default:
		return fmt.Errorf("this host's clock shows %s, and the certificate of %s is valid from %s until %s: %s", stamp(now), k.host, stamp(k.shows.NotBefore), stamp(k.shows.NotAfter), remedy)
	}
}

func stamp(t time.Time) string { return t.UTC().Format(time.RFC3339) }

// reissue returns a new certificate for a master whose own was issued by a wrong clock, or nil if it needs none or cannot issue it.
func reissue(has *pki.Credentials, now time.Time) (pki.Files, error) {
	if has == nil || has.Authority == nil || has.Own == nil || enroll.IsValid(has.Own.Leaf, now) || has.Revoked.Has(has.Own.Leaf) {
		return nil, nil
	}
	if a := has.Authority.Certificate; !enroll.IsValid(a, now) {
		return nil, fmt.Errorf("this host's clock shows %s, and the cluster's certificate authority is valid from %s until %s: set the clock, or replace the authority",
			stamp(now), stamp(a.NotBefore), stamp(a.NotAfter))
	}
	renewed, err := has.Renew(has.Own.Leaf, now)
	if err != nil {
		return nil, err
	}
	return pki.Files{pki.CertificateFile: pki.EncodeCertificates(renewed)}, nil
}

// compareClocks warns of a clock that differs from that of a master which serves, and refuses one with which nothing would work.
func (h *localHost) compareClocks(ctx context.Context, s *setup, c *conf.Conf, has *pki.Credentials) error {
	clocks := readClocks(ctx, c, s.otherMasters(c))
	if err := checkClocks(clocks, time.Now(), has != nil && has.Authority != nil, func() bool { return unused(s.journal) }); err != nil {
		return err
	}
	for _, k := range clocks {
		if k.differs() && k.shows != nil {
			h.say("warning: %s: set the one that is wrong, as with timedatectl set-ntp true.", k)
		}
	}
	return nil
}

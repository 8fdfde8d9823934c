package hosts

import (
	"errors"
	"fmt"
	"net"
	"regexp"
	"slices"
	"strings"

	"goosefs/test/calls"
	"goosefs/test/wait"
)

// service is what a socket serves.
type service int

const (
	masterPort  = service(calls.MasterPort)
	journalPort = service(calls.JournalPort)
	workerPort  = service(calls.WorkerPort)

	rpcPort service = iota // one of those three
	consolePort
	webPort
	s3Port
	hubPort // at which the hosts of a job meet

	// Unix sockets, by what another user gets.
	hangsUp  // no connection, or no answer
	record   // how to reach the cluster
	vouchers // her own
	mute     // it answers nobody
)

// listing says what the sockets serve whose address matches a pattern, and how many all hosts have.
type listing struct {
	pattern string
	serves  service
	count   int
}

// several is the count of sockets of which each process may have one.
const several = -1

// listener is a socket of a host.
type listener struct {
	host, network, address string
	serves                 service
}

func (l listener) String() string { return fmt.Sprintf("%s %s on %s", l.network, l.address, l.host) }

// addressFor returns the address at which a caller would reach a TCP port.
func (l listener) addressFor(c caller) string {
	host, port, _ := net.SplitHostPort(l.address)
	if c.host != l.host || host == "*" {
		host = addresses[l.host]
	}
	return net.JoinHostPort(host, port)
}

// takesCallers decides by the columns of ss. A Unix socket for datagrams counts as connected once it has a sender, and still takes others.
func takesCallers(kind, state, address string) bool {
	return state == "LISTEN" || kind == "u_dgr" && address != "*" || state == "UNCONN" && (kind == "udp" || kind == "raw")
}

// listeners waits for the listed sockets, and returns them. It ends the test if there is any other: only goosefs runs on these hosts.
func (s *sweep) listeners(listed []listing) (all []listener) {
	s.t.Helper()
	wait.NoError(s.t, "all listed sockets listen", func() (missing error) {
		all = nil
		counts := make([]int, len(listed))
		for host := range s.inits {
			for line := range strings.Lines(s.run(host, "ss --no-header --all --numeric --processes --tcp --udp --raw --unix")) {
				fields := strings.Fields(line)
				if !takesCallers(fields[0], fields[1], fields[4]) {
					continue
				}
				l := listener{host: host, network: map[string]string{"tcp": "tcp", "u_str": "unix", "u_seq": "unixpacket", "u_dgr": "unixgram"}[fields[0]], address: fields[4]}
				i := slices.IndexFunc(listed, func(e listing) bool { return regexp.MustCompile("^" + e.pattern + "$").MatchString(l.address) })
				if i < 0 || l.network == "" || counts[i] == listed[i].count {
					s.t.Fatalf("a socket of %s is not listed: say in ways_test.go what it serves\n%s", host, strings.Join(fields, " "))
				}
				counts[i]++
				l.serves = listed[i].serves
				all = append(all, l)
			}
		}
		for i, e := range listed {
			if counts[i] < max(e.count, 1) {
				missing = errors.Join(missing, fmt.Errorf("only %d at %s", counts[i], e.pattern))
			}
		}
		return missing
	})
	return all
}

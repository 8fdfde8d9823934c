package shell

import (
	"context"
	"net"
	"slices"
	"time"

	"goosefs/internal/client"
)

// workerName returns a HOST or HOST:PORT that a user has typed with the host as the masters list it, which is usually an address. A name that
// is no worker's stays as it is.
func (s *session) workerName(typed string, workers []client.Worker) string {
	host, port, err := net.SplitHostPort(typed)
	if err != nil {
		host, port = typed, ""
	}
	if s.env.resolve == nil || slices.ContainsFunc(workers, func(w client.Worker) bool { return w.Host == host }) {
		return typed
	}
	addresses := s.env.resolve(host)
	own := slices.ContainsFunc(addresses, func(a string) bool { return net.ParseIP(a).IsLoopback() }) // as Debian lists a host's own name
	for _, w := range workers {
		if !slices.Contains(addresses, w.Host) && !(own && s.env.isHere(w.Host)) {
			continue
		}
		if port == "" {
			return w.Host
		}
		return net.JoinHostPort(w.Host, port)
	}
	return typed
}

// resolve returns the addresses of a host, and none if it cannot be resolved.
func resolve(host string) []string {
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	addresses, _ := net.DefaultResolver.LookupHost(ctx, host)
	return addresses
}

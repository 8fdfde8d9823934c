package membership

import (
	"context"
	"net"

	grpcpeer "google.golang.org/grpc/peer"
)

// ReachableBy returns a master's address as the caller can use it. A master that calls itself localhost or 0.0.0.0 may listen on every
// address; a caller on another host is given the one that it has called.
func ReachableBy(ctx context.Context, addr string) string {
	host, port, _ := net.SplitHostPort(addr)
	if ip := net.ParseIP(host); host != "localhost" && !ip.IsLoopback() && !ip.IsUnspecified() {
		return addr
	}
	if caller, ok := grpcpeer.FromContext(ctx); ok {
		if called, ok := caller.LocalAddr.(*net.TCPAddr); ok && called.IP.IsGlobalUnicast() {
			return net.JoinHostPort(called.IP.String(), port)
		}
	}
	return addr
}

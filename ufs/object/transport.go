package object

import (
	"context"
	"crypto/tls"
	"net"
	"net/http"
	"strings"
	"time"

	"goosefs/internal/link"
	"goosefs/ufs/address"
	"goosefs/ufs/internal/s3store"
)

// newTransport makes the link and the connection pool of a mount.
func newTransport(opt Options) *link.Transport {
	dialer := &net.Dialer{Timeout: opt.DialTimeout, Control: address.Rule{Allow: opt.Allow, Deny: opt.Deny, Configured: true}.Control}
	addresses := link.NewDialer()
	base := &http.Transport{
		Proxy: http.ProxyFromEnvironment,
		DialContext: func(ctx context.Context, network, to string) (net.Conn, error) {
			if host, port, err := net.SplitHostPort(to); err == nil && strings.HasSuffix(host, ".localhost") {
				to = net.JoinHostPort("localhost", port) // RFC 6761; resolvers need not know it
			}
			return addresses.Dial(ctx, dialer, network, to)
		},
		TLSHandshakeTimeout:    opt.DialTimeout,
		MaxResponseHeaderBytes: 256 << 10,
		MaxIdleConnsPerHost:    link.MaxRequests,
		MaxConnsPerHost:        opt.Limits.Connections,
		IdleConnTimeout:        60 * time.Second,
		DisableCompression:     true,    // what is asked for is what is counted
		ReadBufferSize:         8 << 10, // for headers: what it takes of a body is copied twice
		WriteBufferSize:        64 << 10,
	}
	if opt.Authorities != nil {
		base.TLSClientConfig = &tls.Config{RootCAs: opt.Authorities}
	}
	if opt.Transport != nil {
		base.RegisterProtocol("http", opt.Transport)
	}
	l := link.New(link.Options{Limits: link.Limits(opt.Limits), Silence: opt.IdleTimeout, Retry: opt.Retry})
	return &link.Transport{
		Link: l, Base: base, Dialer: addresses, Listing: s3store.IsListing, Paged: true, Assembles: opt.backend().IsSlow,
	}
}

package object

import (
	"context"
	"crypto/tls"
	"net"
	"net/http"
	"path"
	"strings"
	"time"

	"goosefs/ufs/link"
	"goosefs/ufs/object/s3store"
)

// newTransport makes the link and the connection pool of a mount.
func newTransport(opt Options) *link.Transport {
	dialer := &net.Dialer{Timeout: opt.DialTimeout, Control: link.AddressRule{Allow: opt.Allow, Deny: opt.Deny, Configured: true}.Control}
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
		Link: l, Base: base, Dialer: addresses, Listing: s3store.IsListing, Paged: true, Assembles: opt.backend().IsSlow, Directory: opt.directoryOf,
	}
}

// directoryOf returns the directory of the key or the prefix that a request names.
func (o Options) directoryOf(r *http.Request) (dir string, known bool) {
	key := r.URL.Query().Get("prefix")
	if !s3store.IsListing(r) {
		_, base, _ := strings.Cut(o.Endpoint, "/")
		if !strings.HasPrefix(r.URL.Host, o.Bucket+".") || o.Backend != nil {
			base = path.Join(base, o.Bucket)
		}
		if key, known = strings.CutPrefix(r.URL.Path, strings.TrimSuffix("/"+base, "/")+"/"); !known || key == "" {
			return "", false
		}
	}
	name, known := strings.CutPrefix(key, strings.TrimPrefix(o.Prefix+"/", "/"))
	if folder, _, marks := markOf(name); marks {
		name = folder
	}
	return name[:max(0, strings.LastIndexByte(name, '/'))], known
}

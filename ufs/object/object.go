package object

import (
	"context"
	"crypto/tls"
	"errors"
	"io/fs"
	"net"
	"net/http"
	"net/url"
	"path"
	"strings"
	"syscall"
	"time"

	"goosefs/ufs"
	"goosefs/ufs/link"
	"goosefs/ufs/object/s3store"
)

// UFS is one mounted prefix of a bucket. Make it with New.
//
// Its methods are those of its parts. Each part keeps what it has learned about the store, and uses only parts that stand above it here.
type UFS struct {
	*bucket
	*describer
	*lister
	*conditions
	*markers
	*remover
	*uploader
	*copier
	*history
}

// New mounts a prefix of a bucket. It does not connect.
func New(opt Options) (*UFS, error) {
	b, err := openBucket(opt)
	if err != nil {
		return nil, &fs.PathError{Op: "mount", Path: opt.URI, Err: &ufs.Reason{Errno: syscall.EINVAL, Text: err.Error()}}
	}
	u := &UFS{bucket: b}
	u.describer = &describer{bucket: b}
	u.lister = &lister{bucket: b}
	u.conditions = &conditions{bucket: b, lister: u.lister}
	u.markers = &markers{bucket: b, describer: u.describer, lister: u.lister}
	u.remover = &remover{bucket: b, lister: u.lister, markers: u.markers}
	u.uploader = &uploader{bucket: b, describer: u.describer, lister: u.lister, conditions: u.conditions, markers: u.markers, remover: u.remover}
	u.copier = &copier{bucket: b, describer: u.describer, lister: u.lister, conditions: u.conditions, markers: u.markers, remover: u.remover, uploader: u.uploader,
		partCopies: make(chan struct{}, link.MaxRequests)}
	u.history = &history{bucket: b, describer: u.describer, lister: u.lister, markers: u.markers}
	if opt.WholeCopies || opt.PlainPartCopies {
		u.ranges.learn(refused)
	}
	return u, nil
}

// Refused is the error of a mount whose URI or options are wrong.
func Refused(shown string, err error) error {
	var reason *ufs.Reason
	if !errors.As(err, &reason) {
		reason = &ufs.Reason{Errno: syscall.EINVAL, Text: err.Error()}
	}
	return &fs.PathError{Op: "mount", Path: shown, Err: reason}
}

// ParseURI takes scheme://bucket/prefix apart. shown is the URI for people: without what might be a secret.
func ParseURI(uri string) (shown, bucket, prefix string, err error) {
	scheme, rest, _ := strings.Cut(uri, "://")
	bucket, prefix, _ = strings.Cut(rest, "/")
	at := strings.LastIndexByte(bucket, '@')
	if strings.Contains(bucket, ":") && at < 0 { // a key may have a slash
		at = strings.LastIndexByte(rest, '@')
	}
	if at >= 0 {
		bucket, prefix, _ = strings.Cut(rest[at+1:], "/")
		err = errors.New("keys must not be in the URI, which every user can see: give them as options")
	}
	if decoded, bad := url.PathUnescape(prefix); bad == nil {
		prefix = decoded
	}
	prefix = strings.Trim(prefix, "/")
	shown = strings.TrimSuffix(scheme+"://"+bucket+"/"+prefix, "/")
	if err == nil && bucket == "" {
		err = errors.New("the URI names no bucket, as in " + scheme + "://bucket/prefix")
	}
	return shown, bucket, prefix, err
}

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

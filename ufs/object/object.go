package object

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net"
	"net/http"
	"net/url"
	"path"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"goosefs/ufs"
	"goosefs/ufs/link"
	"goosefs/ufs/object/s3store"
	"goosefs/ufs/object/store"
)

// UFS is one mounted prefix of a bucket. Make it with New.
type UFS struct {
	opt       Options
	log       *slog.Logger
	prefix    string // of all keys: empty, or with a slash at its end
	store     store.Store
	transport *link.Transport
	outbox    *outbox

	onlyMD5       atomic.Bool // the store knows no other checksum of parts
	unmatched     atomic.Bool // the store refused to copy an object by its own ETag
	leftovers     atomic.Bool // the store lists directories that have no keys any more
	plainRemovals atomic.Bool // the store refused ETags in a removal
	equalParts    atomic.Bool // the store refused parts of different sizes
	unsummed      atomic.Bool // the store gave a copied part no CRC32C
	notesStay     atomic.Bool // the store refused to delete a completion note
	redates       atomic.Bool // the store changes the time of a version that is replaced

	markerMetadata trait // the store keeps the metadata of a directory's marker
	copyRenewsTime trait // a copy of an object onto itself gives it a new time
	acls           trait // objects have ACLs
	tagCounts      trait // a HEAD shows these keys which objects have tags

	broken atomic.Uint32 // the orders that a listing has broken

	ranges   trust              // in the condition and the range of a copy into a part
	trust    [requests][2]trust // in each request's condition: that a name is free, that it has a version
	removing removing
	recent   recentKeys
	changed  changedNames
	writes   spacing
	clock    storeClock
	markings markings
	probes   probeBudget
	marking  nameLocks // of directories that are getting a mark

	tagging    acceptance // of tags with a new file
	copies     ownCopies
	partCopies chan struct{} // one for each goroutine that copies a part, of whichever object: a window holds no more

	warned sync.Map // kinds of trouble already logged at warning level: string → struct{}
}

// New mounts a prefix of a bucket. It does not connect.
func New(opt Options) (*UFS, error) {
	opt = opt.withDefaults()
	u := &UFS{outbox: newOutbox(), opt: opt, log: opt.Logger, transport: newTransport(opt), partCopies: make(chan struct{}, link.MaxRequests)}
	refuse := func(text string) (*UFS, error) {
		return nil, &fs.PathError{Op: "mount", Path: opt.URI, Err: &ufs.Reason{Errno: syscall.EINVAL, Text: text}}
	}
	if prefix, err := ufs.CleanName(opt.Prefix); err != nil {
		return refuse("the path has empty, dotted or unsafe elements")
	} else if prefix != "" {
		u.prefix = prefix + "/"
	}
	var err error
	if u.store, err = opt.backend().Open(u.transport); err != nil {
		return refuse(err.Error())
	}
	if opt.WholeCopies || opt.PlainPartCopies {
		u.ranges.learn(refused)
	}
	return u, nil
}

// Close ends idle connections. Readers that are open go on.
func (u *UFS) Close() error {
	u.transport.CloseIdleConnections()
	return nil
}

// CountOn implements [link.Metered].
func (u *UFS) CountOn(m *link.RequestMeter) { u.Link().CountOn((*link.Meter)(m)) }

// Link returns the link that carries all requests of the mount.
func (u *UFS) Link() *link.Link { return u.transport.Link }

// key is the object's key for a clean name.
func (u *UFS) key(name string) string { return u.prefix + name }

// folder is what the keys of everything in a directory begin with.
func (u *UFS) folder(name string) string {
	if name == "" {
		return u.prefix
	}
	return u.prefix + name + "/"
}

// path is the full path of a name, for errors.
func (u *UFS) path(name string) string { return strings.TrimSuffix(u.opt.URI, "/") + "/" + name }

func (u *UFS) failed(op, name string, errno syscall.Errno, text string) error {
	if text == "" {
		return &fs.PathError{Op: op, Path: u.path(name), Err: errno}
	}
	return &fs.PathError{Op: op, Path: u.path(name), Err: &ufs.Reason{Errno: errno, Text: text}}
}

// enter checks the name of a call that begins.
func (u *UFS) enter(ctx context.Context, op, name string) (string, error) {
	cleaned, err := ufs.CleanName(name)
	if err != nil {
		return "", &fs.PathError{Op: op, Path: u.path(name), Err: err}
	}
	if ctx.Err() != nil {
		return "", ufs.Ended(op, u.path(cleaned), context.Cause(ctx))
	}
	return cleaned, nil
}

// enterTarget is enter for a name that is to be changed: the base is not.
func (u *UFS) enterTarget(ctx context.Context, op, name string) (string, error) {
	name, err := u.enter(ctx, op, name)
	if err == nil && name == "" {
		err = u.failed(op, name, syscall.EBUSY, "")
	}
	return name, err
}

// CheckName implements [ufs.NameChecker].
func (u *UFS) CheckName(op, name string) error {
	if n := len(u.key(name)); n > u.opt.LongestKey {
		return u.failed(op, name, syscall.ENAMETOOLONG, fmt.Sprintf("its key would have %d bytes, and the store takes %d: choose a shorter path", n, u.opt.LongestKey))
	}
	if checker, ok := u.store.(store.KeyChecker); ok {
		return u.explain(context.Background(), op, name, checker.CheckKey(u.key(name)))
	}
	return nil
}

// enterNew is enterTarget for a file that is to be made.
func (u *UFS) enterNew(ctx context.Context, op, name string) (string, error) {
	name, err := u.enterTarget(ctx, op, name)
	if err == nil {
		err = u.CheckName(op, name)
	}
	return name, err
}

// warn logs the first trouble of a kind in this mount as a warning and the rest for debugging.
func (u *UFS) warn(kind string, args ...any) {
	level := slog.LevelDebug
	if _, known := u.warned.LoadOrStore(kind, struct{}{}); !known {
		level = slog.LevelWarn
	}
	u.log.Log(context.Background(), level, kind, args...)
}

// Endpoint is the host[:port][/path] of the store, wherever it was configured.
func (u *UFS) Endpoint() string { return u.opt.Endpoint }

// noteServer records what a response has revealed about the store.
func (u *UFS) noteServer(s store.Server) {
	u.clock.set(s.Date)
	if s.ListsEmptyPrefixes {
		u.leftovers.Store(true)
	}
	if s.RedatesVersions {
		u.redates.Store(true)
	}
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

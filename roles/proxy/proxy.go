// Package proxy is the S3 interface of a cluster. Top directories are buckets, and the paths below them keys.
//
// A proxy keeps no state. It verifies the signature of a request (package s3api), and then makes all calls for the key's user
// (users.go), so masters and workers apply their own rules. What must be atomic, such as a conditional write, is one call of the masters'
// service Objects.
//
// request.go finds the operation of a request, and the operations have files of their names. Bytes come in through body.go, which returns
// io.EOF only when all that the client has promised of them holds; until then they have no name. They go out through get_object.go,
// by sendfile (conn.go) where a worker on this host lends them.
//
// # Other writers of the source
//
// A DELETE and a copy act on the object that the source has now, and fail if it does not answer. If the source has a key whose change is
// still pending, a DELETE waits for that change.
//
// A write compares its key with the source first, so it replaces the version that is there. GET and HEAD look at the source before they
// answer NoSuchKey. These reads, and ASYNC_THROUGH writes without a condition, wait two seconds for that look at most, and then go by what
// is known. In a directory that has never been listed too little may be known, and a request then needs the source. Listings, and reads of
// a cached object, show the changes of others within a minute by default, and at once with bucket events.
package proxy

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"goosefs/internal/client"
	"goosefs/internal/conf"
	"goosefs/internal/host/memory"
	"goosefs/internal/meter"
	"goosefs/internal/pki"
	"goosefs/internal/wire"
	"goosefs/internal/wire/auth"
	"goosefs/roles/daemon/metrics"
	"goosefs/roles/proxy/s3api"
)

// Options of a proxy. Only Client is needed.
type Options struct {
	Client client.Config    // of the proxy itself, which needs the rights of a worker
	Writes client.WriteType // where neither Client nor the namespace says; AsyncThrough by default

	Timeout  time.Duration // how long a client may take for its headers, and for each 16 KiB of a body
	Requests int           // under way at once

	// Domains are names under which clients reach the proxy. A request to BUCKET.DOMAIN has only the key as its path.
	Domains []string

	// Scope, such as /bucket/prefix, is the only directory that is served; empty: all are.
	Scope string
	// Key, if it has an ID, replaces the keys of the masters. Requests then have the rights of Client.
	Key client.AccessKey
	// Others are further directories, of other clusters. They need a Scope and a Key.
	Others []Source

	// Certificate is shown to clients that speak TLS; nil: there is no TLS.
	Certificate func() *tls.Certificate
	// Plain says whether a client may do without TLS; nil: all may.
	Plain func(netip.Addr) bool

	names     []string      // of its host, by the properties
	keepAlive time.Duration // between the spaces of an answer that takes long
	lookFor   time.Duration // how long the source may take to say whether it has a key that is not known
}

const (
	bufferSize = 256 << 10 // of a body that passes through
	maxHeaders = 16 << 10
	idleFor    = 2 * time.Minute
	stopWithin = 10 * time.Second // for requests under way
)

func (o Options) withDefaults() Options {
	d := limitsOf(conf.Defaults())
	o.Timeout, o.Requests = cmp.Or(o.Timeout, d.Timeout), cmp.Or(o.Requests, d.Requests)
	o.Writes, o.keepAlive = cmp.Or(o.Writes, client.AsyncThrough), cmp.Or(o.keepAlive, 10*time.Second)
	o.lookFor, o.names = cmp.Or(o.lookFor, 2*time.Second), ownNames(o)
	if o.Client.ReadAheadTotal <= 0 {
		o.Client.ReadAheadTotal = memory.Default().ProxyReadAhead()
	}
	if o.Client.Log == nil {
		o.Client.Log = slog.New(slog.DiscardHandler)
	}
	return o
}

// connect makes a client for each source, that of [Options.Client] first.
func (o Options) connect() (all sources, err error) {
	if len(o.Others) > 0 && (o.Scope == "" || o.Key.ID == "") {
		return nil, errors.New("a proxy with other sources needs a scope and a key")
	}
	for _, s := range append([]Source{{o.Scope, o.Client}}, o.Others...) {
		s.Client.ReadAheadTotal = o.Client.ReadAheadTotal / int64(1+len(o.Others))
		s.Client.ResendBytes = bufferSize // S3 clients send again what fails
		fs, err := client.New(s.Client)
		if err != nil {
			return nil, errors.Join(err, all.close())
		}
		all = append(all, source{scope(s.Scope), fs})
	}
	return all, nil
}

// Proxy serves S3.
type Proxy struct {
	options Options
	log     *slog.Logger
	own     *client.FS
	sources sources // with own
	users   *users
	http    *http.Server
	buffers sync.Pool // of *[bufferSize]byte
	absent  absences
	plain   sync.Map // of the mounts whose sources are no buckets

	running  atomic.Int64 // requests
	started  time.Time
	answered atomic.Int64 // when the latest request ended, as the time since started
	counts   struct {
		took                   meter.ByName // by operation
		failed                 sync.Map     // *atomic.Int64 by s3api.Code
		received, sent, direct atomic.Int64 // bytes of objects; the last are those of sent that went by sendfile
	}

	cancel context.CancelFunc
	wg     sync.WaitGroup
}

// Serve answers on l until Close.
func Serve(l net.Listener, o Options) (*Proxy, error) {
	o = o.withDefaults()
	all, err := o.connect()
	if err != nil {
		return nil, errors.Join(err, l.Close())
	}
	own := all[0].fs
	p := &Proxy{options: o, log: o.Client.Log, started: time.Now(), own: own, sources: sortSources(all), users: newUsers(own, o.Key)}
	p.buffers.New = func() any { return new([bufferSize]byte) }
	p.http = &http.Server{
		Handler: http.HandlerFunc(p.serve), ReadHeaderTimeout: o.Timeout, IdleTimeout: idleFor, MaxHeaderBytes: maxHeaders,
		ConnContext: func(ctx context.Context, c net.Conn) context.Context { return context.WithValue(ctx, connKey{}, c) },
		ErrorLog:    slog.NewLogLogger(p.log.Handler(), slog.LevelWarn),
	}
	var ctx context.Context
	ctx, p.cancel = context.WithCancel(context.Background())
	for _, s := range all {
		p.wg.Go(func() { s.fs.ReportLocalReads(ctx) })
	}
	p.wg.Go(func() { p.users.closeIdle(ctx) })
	p.wg.Go(func() {
		if err := p.http.Serve(newListener(l, o)); !errors.Is(err, http.ErrServerClosed) {
			p.log.Error("cannot serve S3 any longer", "err", err)
		}
	})
	return p, nil
}

// Close gives the requests under way a few seconds, and ends the proxy.
func (p *Proxy) Close() error {
	ctx, cancel := context.WithTimeout(context.Background(), stopWithin)
	defer cancel()
	if p.http.Shutdown(ctx) != nil {
		p.http.Close()
	}
	p.cancel()
	p.wg.Wait()
	p.users.close()
	return p.sources.close()
}

// Ready says why the proxy cannot verify requests: it reaches no leader, or lacks the rights.
func (p *Proxy) Ready(ctx context.Context) error {
	if _, err := p.own.FindAccessKey(ctx, "none"); !isAbsent(err) {
		return err
	}
	return nil
}

// Idle returns for how long no request has been under way.
func (p *Proxy) Idle() time.Duration {
	if p.running.Load() > 0 {
		return 0
	}
	return time.Since(p.started) - time.Duration(p.answered.Load())
}

// Metrics tells what the proxy counts.
func (p *Proxy) Metrics(page *metrics.Page) {
	for name, d := range p.counts.took.All() {
		page.Histogram("goosefs_proxy_request_duration_seconds", "Time that an S3 request took.", d, "operation", name)
	}
	p.counts.failed.Range(func(code, n any) bool {
		page.Counter("goosefs_proxy_failures_total", "S3 requests that ended with an error; NoSuchKey is one, too.", float64(n.(*atomic.Int64).Load()), "code", string(code.(s3api.Code)))
		return true
	})
	page.Gauge("goosefs_proxy_requests", "S3 requests under way.", float64(p.running.Load()))
	page.Counter("goosefs_proxy_received_bytes_total", "Bytes of objects and parts that were stored.", float64(p.counts.received.Load()))
	page.Counter("goosefs_proxy_sent_bytes_total", "Bytes of objects that were sent.", float64(p.counts.sent.Load()))
	page.Counter("goosefs_proxy_sendfile_bytes_total", "Bytes of objects that went from a worker's disk to the client by sendfile.", float64(p.counts.direct.Load()))
}

const certificateProperty = "goosefs.proxy.tls.folder"

// Address is where a proxy listens by its configuration.
func Address(c *conf.Conf) string {
	return wire.HostPort(c.String("goosefs.proxy.web.bind.host"), c.Int("goosefs.proxy.web.port"))
}

func limitsOf(c *conf.Conf) Options {
	return Options{Timeout: c.Duration("goosefs.proxy.client.timeout"), Requests: c.Int("goosefs.proxy.requests.max")}
}

// FromConf reads the options from the configuration. The proxy has TLS if it has a certificate of its own, or if own has TLS. It then
// takes plain text as masters do: from all while TLS is optional, else from this host and the networks of unverified callers.
func FromConf(c *conf.Conf, own client.Config) (Options, error) {
	o := limitsOf(c)
	o.Client, o.Domains = own, strings.Fields(strings.ReplaceAll(c.String(domainsProperty), ",", " "))
	o.names = []string{c.String("goosefs.proxy.web.bind.host"), c.String("goosefs.worker.hostname"), c.String("goosefs.master.hostname")}
	cluster, secured := own.Network.(*wire.TLS)
	secured = secured && cluster.Mode != wire.Automatic
	gate, err := auth.OptionsOf(c)
	switch dir := c.String(certificateProperty); {
	case err != nil:
	case dir != "":
		o.Certificate, err = certificateIn(dir)
	case secured:
		o.Certificate = func() *tls.Certificate { return cluster.Folder.Load().Own }
	}
	if o.Certificate != nil && (!secured || cluster.Mode == wire.Required) {
		o.Plain = func(from netip.Addr) bool { return from.IsLoopback() || gate.Admits(from) }
	}
	return o, err
}

// certificateIn reads a folder for each connection. While its files make no sense, as in the middle of a replacement, the last good ones count.
func certificateIn(dir string) (func() *tls.Certificate, error) {
	var good atomic.Pointer[tls.Certificate]
	load := func() error {
		c, err := tls.LoadX509KeyPair(filepath.Join(dir, pki.CertificateFile), filepath.Join(dir, pki.KeyFile))
		if err == nil {
			good.Store(&c)
		}
		return err
	}
	if err := load(); err != nil {
		return nil, fmt.Errorf("%s: %w", certificateProperty, err)
	}
	return func() *tls.Certificate {
		_ = load()
		return good.Load()
	}, nil
}

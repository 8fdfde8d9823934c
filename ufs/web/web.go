// Package web is the under file system of an HTTP server's directory: its index
// pages are the directories, the files they link to are the objects. It is
// read-only.
//
// # What is a directory
//
// A page is believed to be a listing only if it looks like one that a server made
// (see parseIndex): those of Apache httpd, nginx (autoindex and fancyindex),
// lighttpd, Go's http.FileServer and Python's http.server. A login page, an
// index.html, a friendly "not found" page is an error, never a directory. From a
// listing only names are taken, and only from links that resolve to direct
// children; sizes, dates and kinds come from a HEAD of each child, because pages round.
//
// # What pins a version
//
// The best that the server offers, in this order: a strong ETag; Last-Modified and
// the length; a weak ETag and the length; the length alone. With the latter two
// [ufs.Info.Weak] is set. A range is handed over only if the response that carried
// it showed the pinned validators and the pinned total, had exactly the asked
// bounds, and exactly that many bytes. Where the proof is not a strong ETag the
// validators are asked for once more after the last byte, because a file may be
// rewritten while it is being sent. What no validator shows cannot be seen: two
// states of a file with the same length within the same second of Last-Modified
// (nginx's ETag is no finer than that).
//
// # What servers do not have
//
// No ranges: the whole file is read and skipped; the connection is kept for
// the next range, so that reading in order costs one transfer. No HEAD: a GET of the
// first byte. No length in either: the file is read whole to learn it, up to
// Options.MaxUnsized; larger ones are left out of listings, and EFBIG to Stat. No 404 (a
// page with status 200 instead): a name counts only if its parent lists it.
//
// # What is refused
//
// Redirects to another host or above the base (but those of files to Options.Mirrors), to plain HTTP from HTTPS, or more than
// five; compressed answers; connections to link-local and cloud metadata
// addresses (see [link.AddressRule]). Loopback and private networks are allowed, because
// datasets of bare hosts live there; Options.Deny closes them.
package web

import (
	"context"
	"io/fs"
	"log/slog"
	"net/netip"
	"net/url"
	"path"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"goosefs/ufs"
	"goosefs/ufs/link"
	"goosefs/ufs/link/fetch"
)

// Options are the settings of one mount; the zero value means the defaults.
type Options struct {
	CallTimeout time.Duration // a whole Stat, or one page of List, retries included; default 60 s
	IdleTimeout time.Duration // silence before an answer or within it; default 20 s
	DialTimeout time.Duration // default 5 s
	Retry       ufs.Retry

	Limits link.MountLimits // 32 connections by default

	Parallel   int   // HEADs at once for one List; default 16
	MaxPage    int64 // bytes of an index page; default 1 GiB
	MaxEntries int   // entries of an index page; default 2,000,000
	MaxUnsized int64 // bytes read to learn a length that the server does not tell; default 16 MiB

	Titles       []string // beginnings of a listing's title or heading; default "Index of", "Directory listing for"
	ParentNames  []string // texts of the link to the parent; default "Parent Directory", "..", "../"
	LastModified string   // layout of Last-Modified, as package time's; default HTTP's own three

	Allow []netip.Prefix // addresses to connect to although they are denied below or by default
	Deny  []netip.Prefix // addresses not to connect to, besides the default ones

	Mirrors []string // hosts that files may be redirected to, as patterns of [path.Match]
	File    bool     // the URL is that of a file, which is the one entry of the mount

	Logger *slog.Logger // nil: none
}

// UFS is one mounted web directory. Make it with New.
type UFS struct {
	opt      Options
	log      *slog.Logger
	base     *url.URL // path ends with a slash; no query, no fragment, no user
	bare     *url.URL // the URL as it was given, if that has no slash at its end
	only     string   // the name of the file, with Options.File; base is its directory then
	user     *url.Userinfo
	client   fetch.Client
	parked   parking
	siblings siblings

	// What has been learned about the server. Only hints: each use is checked anew.
	headless  atomic.Bool // HEAD is refused, or lies about lengths
	rangeless atomic.Bool // the last range asked for was answered with the whole

	matchless atomic.Bool // If-Match fails for the ETag that the server itself gave

	absent absence // how the server says "not found"

	warned sync.Map // kinds of trouble already logged at warning level: string → struct{}
}

var (
	_ ufs.UFS        = (*UFS)(nil)
	_ ufs.Sequential = (*UFS)(nil)
	_ ufs.Pinner     = (*UFS)(nil)
	_ ufs.Comparer   = (*UFS)(nil)
)

// New mounts the directory (or, with Options.File, the file) at base, an http or https URL. It does not connect.
func New(base string, opt Options) (*UFS, error) {
	u, err := url.Parse(base)
	if err != nil { // the parser's error repeats the URL, and the URL may hold a password
		return nil, &fs.PathError{Op: "mount", Path: Mask(base), Err: &ufs.Reason{Errno: syscall.EINVAL, Text: "not a URL"}}
	}
	refuse := func(text string) (*UFS, error) {
		return nil, &fs.PathError{Op: "mount", Path: Mask(base), Err: &ufs.Reason{Errno: syscall.EINVAL, Text: text}}
	}
	u.Scheme = strings.ToLower(u.Scheme)
	switch {
	case u.Scheme != "http" && u.Scheme != "https":
		return refuse("the scheme is neither http nor https")
	case u.Hostname() == "":
		return refuse("the URL names no host")
	case u.RawQuery != "" || u.ForceQuery || u.Fragment != "":
		return refuse("a directory's URL has no query and no fragment")
	}
	names, ok := elements(u)
	if !ok {
		return refuse("the URL's path has empty, dotted or unsafe elements")
	}
	bare := len(names) > 0 && !strings.HasSuffix(u.Path, "/")
	if opt.File && !bare {
		return refuse("the URL of a file ends with its name, but the option " + FileOption + " is set")
	}
	for _, pattern := range opt.Mirrors {
		if _, err := path.Match(pattern, ""); err != nil || strings.Contains(pattern, "/") || strings.Count(pattern, ":") == 1 {
			return refuse("option " + MirrorsOption + ": write hosts without scheme and port, such as mirror.example.org, *.example.org or *")
		}
	}
	opt = opt.withDefaults()
	m := &UFS{opt: opt, log: opt.Logger, user: u.User}
	m.base = &url.URL{Scheme: u.Scheme, Host: u.Host, Path: u.Path, RawPath: u.RawPath}
	if bare {
		given := *m.base
		m.bare = &given
	}
	if opt.File {
		m.base, m.only = directoryOf(m.bare), names[len(names)-1]
	}
	if !strings.HasSuffix(m.base.Path, "/") {
		m.base.Path += "/"
		if m.base.RawPath != "" {
			m.base.RawPath += "/"
		}
	}
	m.client = fetch.Client{Transport: newTransport(m.base, opt), Authorize: m.authorize}
	m.parked.max = min(opt.Limits.Connections/4, maxParked)
	return m, nil
}

// Close ends idle connections and parked transfers. Readers that are open go on.
func (u *UFS) Close() error {
	u.parked.close()
	u.client.CloseIdleConnections()
	return nil
}

// CountOn implements [link.Metered].
func (u *UFS) CountOn(m *link.RequestMeter) { u.Link().CountOn((*link.Meter)(m)) }

// Link returns the link that carries all requests of the mount.
func (u *UFS) Link() *link.Link { return u.client.Link }

// Sequential reports whether the server answered the last ranged request with the whole file.
func (u *UFS) Sequential() bool { return u.rangeless.Load() }

// clean is CleanName with an error that names the URL.
func (u *UFS) clean(op, name string) (string, error) {
	cleaned, err := ufs.CleanName(name)
	if err != nil {
		return "", &fs.PathError{Op: op, Path: u.base.String() + name, Err: err}
	}
	return cleaned, nil
}

// warn logs the first trouble of a kind in this mount as a warning and the rest for debugging.
func (u *UFS) warn(kind string, args ...any) {
	level := slog.LevelDebug
	if _, known := u.warned.LoadOrStore(kind, struct{}{}); !known {
		level = slog.LevelWarn
	}
	u.log.Log(context.Background(), level, kind, args...)
}

func (o Options) withDefaults() Options {
	duration := func(d *time.Duration, or time.Duration) {
		if *d <= 0 {
			*d = or
		}
	}
	duration(&o.CallTimeout, 60*time.Second)
	duration(&o.IdleTimeout, 20*time.Second)
	duration(&o.DialTimeout, 5*time.Second)
	if o.Limits.Connections <= 0 {
		o.Limits.Connections = 32
	}
	if o.Parallel <= 0 {
		o.Parallel = 16
	}
	if o.MaxPage <= 0 {
		o.MaxPage = 1 << 30
	}
	if o.MaxEntries <= 0 {
		o.MaxEntries = 2_000_000
	}
	if o.MaxUnsized <= 0 {
		o.MaxUnsized = 16 << 20
	}
	if o.Titles == nil {
		o.Titles = []string{"Index of", "Directory listing for"}
	}
	o.Titles = append(slices.Clone(o.Titles), "Directory listing of", "Listing of", "Listing directory", "Directory:", "Files within")
	if o.ParentNames == nil {
		o.ParentNames = []string{"Parent Directory", "..", "../"}
	}
	o.ParentNames = append(slices.Clone(o.ParentNames), "[To Parent Directory]", "[Parent Directory]", "Up to higher level directory", "Go up", "Up")
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	return o
}

// Mask hides what is secret in a URL: user, password, query.
func Mask(raw string) string { return fetch.Mask(raw) }

// isErrno reports whether errno is what err means.
func isErrno(err error, errno syscall.Errno) bool { return err != nil && ufs.Errno(err) == errno }

// FileOption is the name of the mount option that gives [Options.File].
const FileOption = "goosefs.underfs.web.single.file"

// Pin implements [ufs.Pinner]. It finds out whether a URL without a slash at its end is that of a file. Workers never look at
// the base, so they have to be told. A server that does not answer gives no pin: Stat says what is wrong with it.
func (u *UFS) Pin(ctx context.Context) (map[string]string, error) {
	if u.only != "" {
		return map[string]string{FileOption: "true"}, nil
	}
	if u.bare == nil {
		return nil, nil
	}
	ctx, cancel := link.WithDefaultTimeout(ctx, u.opt.CallTimeout)
	defer cancel()
	if _, err := u.pageOnce(ctx, "mount", u.base, true); err == nil || ufs.Retryable(err) {
		return nil, nil
	}
	if f, err := u.probeBare(ctx); err != nil || f.dir || f.html {
		return nil, nil
	}
	return map[string]string{FileOption: "true"}, nil
}

// probeBare asks for the URL as it was given. As a file, it may be redirected within its directory.
func (u *UFS) probeBare(ctx context.Context) (facts, error) {
	above := &UFS{opt: u.opt, log: u.log, base: directoryOf(u.bare), client: u.client}
	return above.probe(ctx, "stat", u.bare)
}

// explainBase improves the error of a base that is no directory, if the URL as it was given leads to something.
func (u *UFS) explainBase(ctx context.Context, failure error) error {
	if u.bare == nil || !isErrno(failure, syscall.ENOENT) {
		return failure
	}
	switch f, err := u.probeBare(ctx); {
	case err == nil && !f.dir:
		return fetch.Failed("stat", u.bare, &ufs.Reason{Errno: syscall.ENOTDIR,
			Text: "it is a file or a web page; mount the directory above it, or set the option " + FileOption + "=true"})
	case err != nil && !isErrno(err, syscall.ENOENT):
		return err
	}
	return failure
}

// statOnly is Stat of a mount with one file. Its directory is there if the file is.
func (u *UFS) statOnly(ctx context.Context, op, name string) (ufs.Info, error) {
	if err := u.checkOnly(op, name); err != nil {
		return ufs.Info{}, err
	}
	at := u.urlOf(u.only, false)
	f, err := u.probe(ctx, op, at)
	switch {
	case err != nil:
		return ufs.Info{}, err
	case f.dir:
		return ufs.Info{}, fetch.Failed(op, at, &ufs.Reason{Errno: syscall.EISDIR, Text: "mount it without the option " + FileOption})
	case name == "":
		return ufs.Info{Dir: true}, nil
	}
	return f.info(name), nil
}

// checkOnly hides the neighbours of a mount's one file.
func (u *UFS) checkOnly(op, name string) error {
	if u.only == "" || name == "" || name == u.only {
		return nil
	}
	return fetch.Failed(op, u.urlOf(name, false), &ufs.Reason{Errno: syscall.ENOENT})
}

// listOnly is List of a mount with one file.
func (u *UFS) listOnly(ctx context.Context, op, name string) (ufs.Info, error) {
	if name == u.only {
		return ufs.Info{}, fetch.Failed(op, u.urlOf(name, false), &ufs.Reason{Errno: syscall.ENOTDIR})
	}
	if name == "" {
		name = u.only
	}
	ctx, cancel := link.WithDefaultTimeout(ctx, u.opt.CallTimeout)
	defer cancel()
	return u.statOnly(ctx, op, name)
}

// directoryOf is the URL of the directory that a file is in.
func directoryOf(file *url.URL) *url.URL {
	upTo := func(p string) string { return p[:strings.LastIndexByte(p, '/')+1] }
	return &url.URL{Scheme: file.Scheme, Host: file.Host, Path: upTo(file.Path), RawPath: upTo(file.RawPath)}
}

// Package console shows a cluster in a browser. Every master serves it, and it only reads.
//
// A page is a file with a function that asks the cluster, and a template of the same name. The function calls through [visit.fs], in
// the visitor's place, so the masters check each call as they would a command. What the console asks as the master itself has no names
// of the namespace in it, or is checked by [visit.maySee] or [hasPath].
//
// assets/console.js asks for the open page again and again, and changes what differs.
package console

import (
	"bytes"
	"context"
	"embed"
	"encoding/hex"
	"errors"
	"fmt"
	"hash/crc32"
	"html/template"
	"io/fs"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"strconv"
	"strings"
	"sync"
	"time"

	"goosefs/internal/client"
	"goosefs/internal/conf"
	"goosefs/internal/wire/auth"
)

//go:embed assets templates
var embedded embed.FS

// Options of a console.
type Options struct {
	Client   client.Config // how the master calls the cluster; its own address is the first
	Visitors *auth.Desk
	Ready    func(context.Context) error // why the master does not do its part
	Conf     *conf.Conf
	Release  string
	Log      *slog.Logger
}

// Console serves the pages.
type Console struct {
	options   Options
	own       *client.FS // calls as the master
	history   *history
	watch     *sourceWatch
	doctor    *checkups
	templates templates
	assets    string        // their version
	turns     chan struct{} // a token for each page that is being made
	handler   http.Handler
}

const (
	// leaderWithin is how long a call looks for the leader. The page asks again anyway.
	leaderWithin = time.Second
	pagesAtOnce  = 16
)

// Start makes a console, which records the cluster's throughput until ctx ends.
func Start(ctx context.Context, o Options) (*Console, error) {
	o.Client.RetryFor = leaderWithin
	own, err := client.New(o.Client)
	if err != nil {
		return nil, err
	}
	watch := &sourceWatch{}
	c := &Console{options: o, own: own, assets: assetsVersion(), history: &history{}, watch: watch, doctor: newCheckups(ctx, own, o.Conf, watch), turns: make(chan struct{}, pagesAtOnce)}
	c.handler = http.NewCrossOriginProtection().Handler(c.routes())
	go func() {
		defer own.Close()
		var recording sync.WaitGroup
		recording.Go(func() { watch.record(ctx, own) })
		c.history.record(ctx, own)
		recording.Wait()
	}()
	return c, nil
}

func (c *Console) routes() http.Handler {
	mux := http.NewServeMux()
	for _, p := range c.pages() {
		pattern := "GET " + p.Path
		if p.Path == "/" {
			pattern += "{$}"
		}
		mux.HandleFunc(pattern, func(w http.ResponseWriter, r *http.Request) { c.show(w, r, p) })
	}
	mux.HandleFunc("GET /login", func(w http.ResponseWriter, r *http.Request) { c.askForLogin(w, r, http.StatusOK, nil) })
	mux.HandleFunc("POST /login", c.login)
	mux.HandleFunc("POST /logout", c.logout)
	mux.HandleFunc("GET /assets/{name}", func(w http.ResponseWriter, r *http.Request) {
		if r.URL.RawQuery == c.assets {
			w.Header().Set("Cache-Control", "max-age=31536000, immutable")
		}
		http.ServeFileFS(w, r, embedded, "assets/"+r.PathValue("name"))
	})
	return mux
}

// assetsVersion is a hash of the assets. It is in their URLs, so a browser keeps them until an upgrade changes them.
func assetsVersion() string {
	sum := crc32.NewIEEE()
	entries, _ := embedded.ReadDir("assets") // what is embedded can be read
	for _, e := range entries {
		content, _ := embedded.ReadFile("assets/" + e.Name())
		sum.Write(content)
	}
	return hex.EncodeToString(sum.Sum(nil))
}

// policy lets a page load nothing but this server's own script, style and icon. No text can become markup through the script, either.
const policy = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; form-action 'self'; " +
	"base-uri 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'"

// ServeHTTP implements [http.Handler]. The caller has checked the Host header.
func (c *Console) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	h := w.Header()
	h.Set("Content-Security-Policy", policy)
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("Referrer-Policy", "same-origin")
	h.Set("Cross-Origin-Resource-Policy", "same-origin")
	h.Set("Cache-Control", "no-store")
	c.handler.ServeHTTP(w, r)
}

// A page is one tab of the console. Its template has its title in lower case.
type page struct {
	Path, Title string
	leaderless  bool // it has something to show while no master leads
	load        func(context.Context, *visit) (body any, err error)
}

func (c *Console) pages() []page {
	return []page{
		{"/", "Overview", true, c.overview},
		{"/workers", "Workers", false, workersPage},
		{"/files", "Files", false, filesPage},
		{"/sources", "Sources", false, c.sources},
		{"/jobs", "Jobs", false, jobsPage},
		{"/configuration", "Configuration", true, c.configuration},
	}
}

// visit is one request for a page. It belongs to one goroutine.
type visit struct {
	auth.Visitor
	fs       *client.FS // calls in the visitor's place
	query    url.Values
	refresh  bool // the script asks, not a person
	quorum   quorum
	listable map[string]bool // by directory, see [visit.maySee]
}

// frame is what the layout shows around a page.
type frame struct {
	Pages    []page // none on the login page
	Page     page
	Release  string
	Assets   string // see [assetsVersion]
	Visitor  auth.Visitor
	Quorum   quorum
	NotReady error // why this master does not do its part
	Failure  error // why the page lacks its body, or a part of it
	Body     any
}

// redirect is the body of a page that is found at another URL.
type redirect string

// answerWithin is how long the calls for a page may take. The script waits longer.
const answerWithin = 10 * time.Second

var errSlow = fmt.Errorf("the cluster has not answered within %s; this page keeps asking", answerWithin)

func (c *Console) show(w http.ResponseWriter, r *http.Request, p page) {
	visitor, err := c.options.Visitors.Admit(sessionOf(r), connOf(r))
	if err != nil {
		c.askForLogin(w, r, http.StatusOK, err)
		return
	}
	ctx, cancel := context.WithTimeout(r.Context(), answerWithin)
	defer cancel()
	f := frame{Pages: c.pages(), Page: p, Visitor: visitor, Quorum: askMasters(ctx, c.own)}
	if f.Quorum.Leader == "" {
		f.NotReady = c.ready(ctx)
	}
	if f.Quorum.Leader != "" || p.leaderless {
		v := &visit{Visitor: visitor, query: r.URL.Query(), refresh: r.Header.Get("Goosefs-Refresh") != "", quorum: f.Quorum, listable: map[string]bool{}}
		if f.Body, f.Failure = c.load(ctx, p, v); f.Failure != nil && ctx.Err() != nil {
			f.Failure = errSlow
		}
	}
	if to, ok := f.Body.(redirect); ok {
		http.Redirect(w, r, string(to), http.StatusSeeOther)
		return
	}
	c.render(w, http.StatusOK, f)
}

// load makes the body of a page. Each visit has a client of its own, because a client merges calls.
func (c *Console) load(ctx context.Context, p page, v *visit) (body any, err error) {
	select {
	case c.turns <- struct{}{}:
		defer func() { <-c.turns }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	cfg := c.options.Client
	if cfg.Visitor = &v.Identity; v.quorum.Leader != "" {
		cfg.Masters = []string{v.quorum.Leader}
	}
	if v.fs, err = client.New(cfg); err != nil {
		return nil, err
	}
	defer v.fs.Close()
	return p.load(ctx, v)
}

func (c *Console) ready(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, leaderWithin)
	defer cancel()
	return c.options.Ready(ctx)
}

func (c *Console) render(w http.ResponseWriter, status int, f frame) {
	var out bytes.Buffer
	f.Release, f.Assets = c.options.Release, c.assets
	t, err := c.templates.of(strings.ToLower(f.Page.Title))
	if err == nil {
		err = t.Execute(&out, f)
	}
	if err != nil {
		c.options.Log.Error("cannot make a page of the console", "page", f.Page.Title, "err", err)
		http.Error(w, "cannot make this page: the master's log says why", http.StatusInternalServerError)
		return
	}
	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	w.WriteHeader(status)
	_, _ = out.WriteTo(w) // the browser has left
}

// templates are parsed when they are first used: most masters never show a page.
type templates struct {
	mu     sync.Mutex
	parsed map[string]*template.Template
}

func (ts *templates) of(name string) (t *template.Template, err error) {
	ts.mu.Lock()
	defer ts.mu.Unlock()
	if t = ts.parsed[name]; t != nil {
		return t, nil
	}
	t, err = template.New("layout.html").Funcs(formats()).ParseFS(embedded, "templates/layout.html", "templates/"+name+".html")
	if ts.parsed == nil {
		ts.parsed = make(map[string]*template.Template)
	}
	ts.parsed[name] = t
	return t, err
}

// isDenied says whether a call has failed because of who made it.
func isDenied(err error) bool { return errors.Is(err, fs.ErrPermission) }

// mostOfForm is in bytes.
const mostOfForm = 4 << 10

// askForLogin shows the login page. It tells no more than /readyz does.
func (c *Console) askForLogin(w http.ResponseWriter, r *http.Request, status int, why error) {
	if errors.Is(why, auth.ErrNoLogin) {
		why = nil // the page says so
	}
	c.render(w, status, frame{Page: page{Title: "Login"}, NotReady: c.ready(r.Context()), Body: struct{ Refusal error }{why}})
}

// login exchanges a link for a cookie. The link may name another host: a tunnel or a proxy leads here under its own name.
func (c *Console) login(w http.ResponseWriter, r *http.Request) {
	r.Body = http.MaxBytesReader(w, r.Body, mostOfForm)
	link := strings.TrimSpace(r.PostFormValue("link"))
	session, err := c.options.Visitors.Login(link[strings.LastIndex(link, "#")+1:], connOf(r))
	if err != nil {
		c.askForLogin(w, r, http.StatusForbidden, err)
		return
	}
	c.options.Visitors.Logout(sessionOf(r))
	setSession(w, r, session, int(auth.SessionLife.Seconds()))
}

func (c *Console) logout(w http.ResponseWriter, r *http.Request) {
	c.options.Visitors.Logout(sessionOf(r))
	setSession(w, r, "", -1)
}

// setSession sets the cookie, and leads to the overview.
func setSession(w http.ResponseWriter, r *http.Request, session string, seconds int) {
	http.SetCookie(w, &http.Cookie{
		Name: cookieName(r), Value: session, Path: "/", MaxAge: seconds, HttpOnly: true, SameSite: http.SameSiteStrictMode,
		Secure: r.Header.Get("X-Forwarded-Proto") == "https",
	})
	http.Redirect(w, r, "/", http.StatusSeeOther)
}

func sessionOf(r *http.Request) string {
	cookie, err := r.Cookie(cookieName(r))
	if err != nil {
		return ""
	}
	return cookie.Value
}

// cookieName has the port that the browser uses: the consoles of one host, or behind tunnels, would otherwise replace each other's cookie.
func cookieName(r *http.Request) string {
	_, text, _ := net.SplitHostPort(r.Host)
	port, _ := strconv.ParseUint(text, 10, 16) // 0 is the scheme's own
	return "goosefs-console-" + strconv.FormatUint(port, 10)
}

// connOf is the connection of a request, which is one of TCP.
func connOf(r *http.Request) auth.VisitorConn {
	local, _ := r.Context().Value(http.LocalAddrContextKey).(*net.TCPAddr)
	remote, _ := netip.ParseAddrPort(r.RemoteAddr)
	return auth.VisitorConn{Local: local, Remote: net.TCPAddrFromAddrPort(remote)}
}

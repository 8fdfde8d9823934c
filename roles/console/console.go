// Package console shows a cluster in a browser. Every master serves it, and it only reads.
//
// A page is a file with a function that asks the cluster, and a template of the same name. The function calls through [visit.fs], in
// the visitor's place, so the masters check each call as they would a command. What the console asks as the master itself has no names
// of the namespace in it, or passes names.go.
//
// assets/console.js asks for the open page again and again, and changes what differs.
package console

import (
	"context"
	"embed"
	"encoding/hex"
	"hash/crc32"
	"log/slog"
	"net/http"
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
	doctor    *doctor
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
	c := &Console{options: o, own: own, assets: assetsVersion(), history: &history{}, watch: watch, doctor: newDoctor(ctx, own, o.Conf, watch), turns: make(chan struct{}, pagesAtOnce)}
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

package console

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"html/template"
	"io/fs"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"time"

	"goosefs/internal/client"
	"goosefs/internal/wire/auth"
)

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

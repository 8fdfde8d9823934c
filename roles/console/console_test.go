package console

import (
	"context"
	"errors"
	"fmt"
	"html"
	"io"
	"log/slog"
	"net/http"
	"net/http/cookiejar"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"goosefs/internal/client"
	"goosefs/internal/conf"
	"goosefs/internal/wire/auth"
	"goosefs/test/rolestest"
)

func TestMain(m *testing.M) {
	rolestest.UseSmallJournals()
	m.Run()
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func start(t *testing.T, o rolestest.Options) *rolestest.Cluster {
	t.Parallel()
	return rolestest.Start(t, o)
}

// site is the console of one master of a cluster.
type site struct {
	t       *testing.T
	cluster *rolestest.Cluster
	master  int
	url     string
}

func serve(t *testing.T, cluster *rolestest.Cluster, master int) *site {
	m := cluster.Masters[master]
	masters, network, login := m.Reach()
	c, err := Start(t.Context(), Options{
		Client: client.Config{Masters: masters, Network: network, Login: login}, Visitors: m.Visitors(), Ready: m.Ready, Conf: conf.Defaults(), Log: slog.Default(),
	})
	must(t, err)
	server := httptest.NewServer(c)
	t.Cleanup(server.Close)
	m.Visitors().Open(server.URL + "/")
	return &site{t, cluster, master, server.URL}
}

// browser keeps its cookies.
type browser struct {
	*site
	http *http.Client
}

func (s *site) browser() browser {
	jar, _ := cookiejar.New(nil)
	return browser{s, &http.Client{Jar: jar}}
}

func (s *site) link(user string) string {
	link, err := s.cluster.ClientOf(user).ConsoleLink(s.t.Context(), s.cluster.Addresses()[s.master])
	must(s.t, err)
	return link.Url
}

func (s *site) as(user string) browser {
	b := s.browser()
	if answer, text := b.post("/login", url.Values{"link": {s.link(user)}}); answer.StatusCode != http.StatusOK {
		s.t.Fatalf("%s: %s", answer.Status, text)
	}
	return b
}

func (b browser) do(method, path, body string, header ...string) (*http.Response, string) {
	b.t.Helper()
	req, err := http.NewRequest(method, b.url+path, strings.NewReader(body))
	must(b.t, err)
	for ; len(header) > 0; header = header[2:] {
		req.Header.Set(header[0], header[1])
	}
	answer, err := b.http.Do(req)
	must(b.t, err)
	defer answer.Body.Close()
	text, err := io.ReadAll(answer.Body)
	must(b.t, err)
	return answer, strings.ReplaceAll(html.UnescapeString(string(text)), "\u00a0", " ")
}

func (b browser) post(path string, form url.Values, header ...string) (*http.Response, string) {
	return b.do("POST", path, form.Encode(), append(header, "Content-Type", "application/x-www-form-urlencoded")...)
}

// await asks for a page until it has all of the texts.
func (b browser) await(path string, texts ...string) string {
	b.t.Helper()
	for end := time.Now().Add(3 * rolestest.Patience); ; time.Sleep(20 * time.Millisecond) {
		_, page := b.do("GET", path, "")
		missing := ""
		for _, text := range texts {
			if !strings.Contains(page, text) {
				missing = text
			}
		}
		if missing == "" {
			return page
		}
		if time.Now().After(end) {
			b.t.Fatalf("%s lacks %q:\n%s", path, missing, page)
		}
	}
}

func store(t *testing.T, f *client.FS, path, text string, kind client.WriteType) {
	t.Helper()
	w, err := f.CreateFile(t.Context(), path, client.CreateOptions{Type: kind})
	must(t, err)
	_, err = io.WriteString(w, text)
	must(t, errors.Join(err, w.Close()))
}

func checked() rolestest.Options {
	return rolestest.Options{Workers: 1, Permissions: true, Auth: auth.Options{Scheme: auth.SIMPLE}}
}

// Each name that bob may not list has "hidden" in it. The superuser's pages show that they would be found.
func TestNamesAreForThoseWhoMayListThem(t *testing.T) {
	c, ctx := start(t, checked()), t.Context()
	admin, bob := c.Client(), c.ClientOf("bob")
	source := filepath.Join(t.TempDir(), "hidden-source")
	must(t, os.MkdirAll(source, 0o755))
	must(t, os.MkdirAll(filepath.Join(c.Root, "open", "closed"), 0o755))
	must(t, os.WriteFile(filepath.Join(c.Root, "open", "closed", "hidden-gone"), []byte("12345"), 0o644))
	must(t, os.WriteFile(filepath.Join(c.Root, "open", "plain"), []byte("123"), 0o644))
	must(t, admin.Chmod(ctx, "/", 0o755))
	must(t, admin.Mount(ctx, "/open/closed/hidden-mount", source, client.MountOptions{}))
	for _, dir := range []string{"/open", "/open/closed", "/open/closed/hidden-mount"} {
		_, _, err := admin.ListPage(ctx, dir, client.PageOptions{Most: 1})
		must(t, err)
	}
	must(t, os.WriteFile(filepath.Join(source, "hidden-conflict"), []byte("theirs"), 0o644))
	store(t, admin, "/open/closed/hidden-mount/hidden-conflict", "ours", client.AsyncThrough)
	_, err := bob.StartLoad(ctx, "/open/closed/hidden-gone", client.LoadOptions{})
	must(t, err)
	_, err = admin.StartLoad(ctx, "/open/closed/hidden-mount", client.LoadOptions{})
	must(t, err)
	must(t, admin.Chmod(ctx, "/open/closed", 0o711))
	share := client.SettingsChange{Properties: map[string]string{"cache.share": "max=37%"}}
	must(t, admin.ChangeSettings(ctx, "/open/closed/hidden-mount", share))
	if err := bob.ChangeSettings(ctx, "/open", share); err == nil {
		t.Error("a user has set a share")
	}

	s := serve(t, c, (c.Leader()+1)%3)
	all, limited, stranger := s.as(""), s.as("bob"), s.browser()
	for page, want := range map[string][2][]string{
		"/":                        {{"hidden-mount"}, {"only superusers see it", "goosefs fsadmin doctor writes"}},
		"/sources":                 {{"hidden-source", "hidden-conflict"}, {"1 parked", "Not shown: 1 source"}},
		"/jobs":                    {{"hidden-gone", "hidden-mount"}, {"a path that you may not list"}},
		"/workers":                 {{"No mount is connected", "hidden-mount", "37%"}, {"worker-0", "Only superusers"}},
		"/files?path=/open":        {{"plain", "9 B"}, {"plain", "not counted"}},
		"/files?path=/open/closed": {{"hidden-gone"}, {"Permission denied"}},
		"/configuration":           {{"goosefs.master.rpc.port"}, {"goosefs.master.rpc.port"}},
	} {
		all.await(page, want[0]...)
		if got := limited.await(page, want[1]...); strings.Contains(got, "hidden-") {
			t.Errorf("bob sees a name in %s:\n%s", page, got)
		}
		if got := stranger.await(page, "Log in"); regexp.MustCompile(`hidden-|plain|worker-0|rpc\.port`).MatchString(got) {
			t.Errorf("%s without a login:\n%s", page, got)
		}
	}

	const conflict = "/open/closed/hidden-mount/hidden-conflict"
	all.await("/sources", "goosefs fs cp "+conflict+" NEW_PATH")
	all.await("/files?path=/open/closed/hidden-mount", ">parked<")
	if page := all.await("/files?path="+conflict, ">parked<", "goosefs fs resolve "+conflict); strings.Contains(page, "fs persist") {
		t.Errorf("a parked file is to be persisted:\n%s", page)
	}
	s.as("carol").await("/jobs", "No jobs that you may see")
	backlog, err := bob.Backlog(ctx, "/", 0)
	if total := backlog.Total(); err != nil || total.Parked != 1 || !strings.Contains(total.Reason, "only superusers") {
		t.Errorf("the masters tell bob %+v, %v", total, err)
	}
}

func TestLoginAndLogout(t *testing.T) {
	o := checked()
	o.Masters = 1
	s := serve(t, start(t, o), 0)
	b, form := s.browser(), url.Values{"link": {s.link("bob")}}
	if answer, _ := b.post("/login", form, "Origin", "http://other.example"); answer.StatusCode != http.StatusForbidden {
		t.Errorf("a form of another site: %s", answer.Status)
	}
	answer, page := b.post("/login", form)
	cookie := answer.Request.Response.Cookies()[0]
	if !cookie.HttpOnly || cookie.SameSite != http.SameSiteStrictMode || !strings.Contains(page, "Log out bob") {
		t.Errorf("%v\n%s", cookie, page)
	}
	for _, link := range []string{form.Get("link"), "", "#", cookie.Value, strings.Repeat("x", 2*mostOfForm)} {
		if answer, page := s.browser().post("/login", url.Values{"link": {link}}); answer.StatusCode != http.StatusForbidden || !strings.Contains(page, "was used before") {
			t.Errorf("%.40q: %s\n%s", link, answer.Status, page)
		}
	}
	b.post("/logout", nil)
	if _, page := s.browser().do("GET", "/jobs", "", "Cookie", cookie.Name+"="+cookie.Value); !strings.Contains(page, "Log in") {
		t.Errorf("the session outlives its logout:\n%s", page)
	}
}

// A login needs no leader, and the pages say what is wrong.
func TestWithoutLeader(t *testing.T) {
	c := start(t, checked())
	s := serve(t, c, 0)
	c.StopMaster(1)
	c.StopMaster(2)
	s.browser().await("/", "Log in", "No master leads")
	if _, err := c.Client().ConsoleLink(t.Context(), c.Addresses()[1]); !strings.Contains(fmt.Sprint(err), "No master answers at master-1:9200") {
		t.Errorf("a link of a dead master: %v", err)
	}
	b := s.as("bob")
	b.await("/", "1 of 3 masters can be reached, and a leader needs 2", "Start master-1:9200 or master-2:9200")
	b.await("/files", "Waiting for a leader")
	b.await("/configuration", "goosefs.master.rpc.port")
	c.StartMaster(1)
	b.await("/", `data-role="leader"`, "2 of 3 masters")
}

func TestPages(t *testing.T) {
	c := start(t, rolestest.Options{Masters: 1, Workers: 1})
	for i := range 250 {
		must(t, os.WriteFile(filepath.Join(c.Root, fmt.Sprintf("f%03d", i)), nil, 0o644))
	}
	b := serve(t, c, 0).as("")
	for query, want := range map[string]string{
		"": "f000 f099 next", "after=f099": "f100 f199 prev next", "after=f149": "f150 f249 prev", "from=f2": "f200 f249 prev", "from=f200": "f200 f249 prev",
		"before=f200": "f100 f199 prev next", "before=f100": "f000 f099 next", "before=a": "f000 f099 next", "size=500": "f000 f249", "size=-1": "f000 f099 next",
		"from=%00": "f000 f099 next", "path=../..": "f000 f099 next",
	} {
		page := b.await("/files?"+query, "250 entries")
		rows := regexp.MustCompile(`<tr data-key="(\w+)"`).FindAllStringSubmatch(page, -1)
		got := rows[0][1] + " " + rows[len(rows)-1][1]
		for _, rel := range []string{"prev", "next"} {
			if strings.Contains(page, `rel="`+rel+`"`) {
				got += " " + rel
			}
		}
		if got != want {
			t.Errorf("%s shows %s, want %s", query, got, want)
		}
	}
	b.await("/files?after=z", "No name comes after")
	b.await("/files?path=/f001/below", "This cannot be shown")
	b.await("/files?path=%00%ff", "This cannot be shown")
	b.await("/configuration?process=worker-0:9203&filter=RPC.PORT", "goosefs.worker.rpc.port")
	b.await("/configuration?filter=no-such-thing", "No property matches")
	b.await("/configuration?process=master-0:9202", "No master or live worker")

	ctx, end := context.WithCancel(t.Context())
	mount, ended := c.Client(), make(chan error)
	mount.Introduce("/mnt/data", "1.2.3")
	go func() { ended <- mount.NewSession(1, deaf{}).Run(ctx) }()
	b.await("/workers", "/mnt/data", "1.2.3", "high 95%", "low 70%")
	end()
	<-ended
	b.await("/workers", "No mount is connected")

	for _, path := range []string{"/", "/files", "/assets/console.js", "/none"} {
		if answer, _ := b.do("GET", path, ""); answer.Header.Get("Content-Security-Policy") != policy {
			t.Errorf("%s: %v", path, answer.Header)
		}
		if answer, _ := b.do("POST", path, ""); answer.StatusCode != http.StatusMethodNotAllowed && path != "/none" {
			t.Errorf("POST %s: %s", path, answer.Status)
		}
	}
}

func TestFailingSource(t *testing.T) {
	var down atomic.Bool
	dir := t.TempDir()
	must(t, os.WriteFile(filepath.Join(dir, "f"), []byte("123"), 0o644))
	source := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if down.Load() {
			http.Error(w, "down", http.StatusInternalServerError)
			return
		}
		http.FileServer(http.Dir(dir)).ServeHTTP(w, r)
	}))
	t.Cleanup(source.Close)
	c, ctx := rolestest.Start(t, rolestest.Options{Masters: 1, Workers: 1}), t.Context()
	admin := c.Client()
	must(t, admin.Mount(ctx, "/w*b", source.URL+"/", client.MountOptions{ReadOnly: true}))
	b := serve(t, c, 0).as("")
	down.Store(true)
	const remedy = `goosefs fs ls -f '/w\*b'`
	for end, page := time.Now().Add(3*rolestest.Patience), ""; !strings.Contains(page, remedy); time.Sleep(20 * time.Millisecond) {
		if _, _, err := admin.ListPage(ctx, "/w*b", client.PageOptions{StatOptions: client.StatOptions{Sync: true, MaxAge: time.Millisecond}, Most: 1}); err == nil || time.Now().After(end) {
			t.Fatalf("%v\n%s", err, page)
		}
		_, page = b.do("GET", "/sources", "")
	}
	b.await("/", "The source of /w*b (", "No data is at risk")
}

func TestCacheOnlyFilesAreAtRisk(t *testing.T) {
	c := rolestest.Start(t, rolestest.Options{Masters: 1, Workers: 1, NoRoot: true})
	if _, err := c.Client().Publish(t.Context(), client.Publication{Path: "/beside"}); err != nil {
		t.Fatal(err)
	}
	serve(t, c, 0).as("").await("/", "Only the cache has 1 file", "/beside", "distributedMv")
}

type deaf struct{}

func (deaf) Changed([]string, []int64, bool) {}
func (deaf) Settle(context.Context)          {}

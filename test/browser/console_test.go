package browser

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/chromedp/chromedp"
)

// tour is a browser at the console of one master.
type tour struct {
	*tab
	c    *cluster
	home string // the master
	site string // the URL of a web server, which is a source
	// release lets the web server send the files of /train/late. Until then a load cannot end.
	release func()
}

func TestConsole(t *testing.T) {
	r := &tour{tab: newTab(t), home: "master-0"}
	r.c = newCluster(t, 3, "fs.s3a.secret.key=do-not-show", "goosefs.security.owner.only=true") // as goosefs up, so no login ends with a master
	for _, step := range []func(){r.empty, r.load, r.busy, r.markup, r.staysPut, r.manyNames, r.conflict, r.failover, r.noLeader, r.ownDeath} {
		step()
	}
}

func (r *tour) visit(path string) { r.open(r.c.console(r.home) + path) }

// everyPage goes through the tabs by keyboard, and waits for a text on each.
func (r *tour) everyPage(state string, texts map[string][]string) {
	r.t.Helper()
	r.visit("/")
	for _, name := range []string{"workers", "files", "sources", "jobs", "configuration", "overview"} {
		r.press(`nav a[href="/` + strings.TrimSuffix(name, "overview") + `"]`)
		r.await(`text("nav [aria-current]").toLowerCase() == %s`, name)
		r.sees("main", texts[name]...)
		r.look(name + "-" + state)
	}
}

func (r *tour) empty() {
	r.everyPage("empty", map[string][]string{
		"overview": {"No worker reports to the masters", "goosefs worker", "leader", "follower", "0 entries"}, "workers": {"No worker reports"},
		"files": {"This directory is empty"}, "sources": {"No write is pending"}, "jobs": {"No jobs"}, "configuration": {"goosefs.master.hostname"},
	})
	background := script(`getComputedStyle(document.documentElement).backgroundColor`)
	r.scheme("dark")
	dark := evaluate[string](r.tab, background)
	if r.scheme("light"); dark == evaluate[string](r.tab, background) {
		r.t.Errorf("the background is %s in light and dark", dark)
	}
	r.c.startWorker("worker-0")
	r.c.startWorker("worker-1")
	r.sees("#health", "2 workers")
}

// serveData starts the web server, and mounts it at /data.
func (r *tour) serveData() {
	dir := r.c.folder("site")
	for i := range 12 {
		r.c.write(filepath.Join(dir, "train", []string{"early", "late"}[i/8], fmt.Sprintf("shard-%02d.tar", i)), strings.Repeat("x", 3<<20))
	}
	r.c.write(filepath.Join(dir, "model.bin"), strings.Repeat("x", 24<<20))
	r.c.write(filepath.Join(dir, "labels.csv"), strings.Repeat("x", 81_000))
	r.c.write(filepath.Join(dir, "private", "denied.bin"), "x")
	released := make(chan struct{})
	r.release = sync.OnceFunc(func() { close(released) })
	site := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		reads := req.Method == http.MethodGet
		if reads && strings.HasSuffix(req.URL.Path, "/denied.bin") {
			http.Error(w, "no", http.StatusForbidden)
			return
		}
		if reads && strings.Contains(req.URL.Path, "/late/shard") {
			<-released
		}
		http.FileServer(http.Dir(dir)).ServeHTTP(w, req)
	}))
	r.t.Cleanup(site.Close)
	r.t.Cleanup(r.release)
	r.site = site.URL
	r.c.run("fs", "mount", "/data", site.URL+"/")
}

// load follows a job from before its start to its end, on one page.
func (r *tour) load() {
	r.serveData()
	r.visit("/jobs")
	r.await(`window.same = true`)
	r.c.run("fs", "distributedLoad", "--detach", "/data/train")
	r.sees(`[data-status="RUNNING"]`, "Load /data/train", "of 12 files", "goosefs job cancel")
	r.look("jobs-running")
	r.release()
	r.sees(`[data-status="COMPLETED"]`, "Load /data/train", "12 files", "36 MB")
	r.await(`window.same && $(".bar rect").getAttribute("width") == "100%%"`)

	r.c.run("fs", "distributedLoad", "--detach", "/data/private")
	r.sees("#jobs", "completed with failures")
	r.await(`$("details").open = true`)
	r.awaitUpdate()
	r.sees("details", "1 failure", "/data/private/denied.bin")
	r.look("jobs-failed")
}

func (r *tour) busy() {
	mounts := []string{"FUSE mounts"}
	if point, ok := r.c.mount(); ok {
		mounts = []string{point, "connected", strings.TrimPrefix(evaluate[string](r.tab, script(`text("footer span")`)), "goosefs ")}
	}
	r.c.run("fs", "checksum", "/data/train/*/*")
	r.c.run("fs", "head", "-c", "5000000", "/data/model.bin", "-Dgoosefs.user.fill.enabled=false", "-Dgoosefs.user.streaming.readahead.bytes.max=0")
	r.everyPage("busy", map[string][]string{
		"overview": {"2 workers", "worker-0:9203", "Bytes saved", "per GET"}, "workers": append(mounts, "worker-0:9203", "of 96 MB", "high 90%", "low 60%"),
		"files": {"data"}, "sources": {r.site, "GET"}, "jobs": {"completed", "failed"}, "configuration": {"fs.s3a.secret.key", "******", "goosefs-site.properties"},
	})
	r.await(`text("#saved") != "0 B" && $(".chart rect.cache") && $(".chart .line")`)
	r.look("overview-busy")
	r.c.end("mount", syscall.SIGTERM)

	r.visit("/configuration")
	r.do(chromedp.SendKeys("#filter", "s3a\r"))
	r.await(`location.search.includes("filter=s3a") && text("#set").includes("******") && !document.documentElement.outerHTML.includes("do-not-show")`)

	r.visit("/files?path=/data")
	r.sees(`[data-key="train"]`, "36 MB", "100%")
	r.sees(`[data-key="labels.csv"]`, "0%")
	r.look("directory-busy")
	r.press(`[data-key="model.bin"] a`)
	r.sees("#blocks", "worker-", "Not cached")
	r.sees("#why", "goosefs fs load /data/model.bin")
	r.look("file-busy")
}

// markup wants names to stay text: in rows, links, headings and commands.
func (r *tour) markup() {
	names := []string{`<img src=x onerror="window.ran=1">`, `"><script>window.ran=1<`, `a&amp;b  'c' #d?e=%41+{{.}}`, `javascript:window.ran=1`}
	for _, name := range names {
		r.c.write(filepath.Join(r.c.root, "markup", name, name), "text")
	}
	r.c.run("fs", "ls", "-f", "/")
	for _, name := range names {
		r.visit("/files?path=/markup")
		r.await(`[...document.querySelectorAll("#entries a")].some(a => a.innerText == %s)`, name)
		r.open(evaluate[string](r.tab, script(`[...document.querySelectorAll("#entries a")].find(a => a.innerText == %s).href`, name)))
		r.await(`text("#entries a") == %s`, name)
		r.press("#entries a")
		r.await(`text("#path a:last-child") == %s`, name)
		r.sees("#why code", "goosefs fs load '/markup/"+strings.ReplaceAll(name+"/"+name, "'", `'\''`)+"'")
		r.await(`!window.ran && !$("main img, main script")`)
	}
	r.visit("/files?path=" + url.QueryEscape("/markup/<b>none"))
	r.sees("#failure", "/markup/<b>none")
	r.look("files-missing")
	r.visit("/files?path=/markup")
	r.awaitUpdate()
	r.await(`!window.ran && !$("main img, main script")`)
	r.look("files-markup")
}

// staysPut wants an update to leave focus, selection, scroll position and typed text alone, though rows come and go around them.
func (r *tour) staysPut() {
	for i := range 120 {
		r.c.write(filepath.Join(r.c.root, "rows", fmt.Sprintf("row-%03d", i)), "")
	}
	r.c.run("fs", "ls", "-f", "/")
	r.visit("/files?path=/rows")
	r.sees("#entries", "row-099")
	r.do(chromedp.SendKeys("#from", "typed"))
	r.await(`(window.link = $('[data-key="row-040"] a'), link.focus(), getSelection().selectAllChildren(link), scrollTo(0, 1200), window.y = link.getBoundingClientRect().y, true)`)
	r.c.run("fs", "rm", "/rows/row-001", "/rows/row-039")
	r.c.run("fs", "touch", "/rows/row-000a", "/rows/row-000b", "/rows/row-039a")
	r.await(`$('[data-key="row-039a"]') && !$('[data-key="row-039"]')`)
	got := evaluate[string](r.tab, script(`[document.activeElement === link, getSelection(), $("#from").value, Math.abs(link.getBoundingClientRect().y - y) < 2].join()`))
	if want := "true,row-040,typed,true"; got != want {
		r.t.Errorf("focus, selection, input and position are %s, want %s", got, want)
	}
}

func (r *tour) manyNames() {
	const count, size = 100_000, 500
	name := func(i int) string { return fmt.Sprintf("image-%06d.jpg", i) }
	dir := r.c.folder("root/many")
	for i := range count {
		if first := i - i%10_000; i == first {
			r.c.write(filepath.Join(dir, name(i)), "")
		} else {
			must(r.t, os.Link(filepath.Join(dir, name(first)), filepath.Join(dir, name(i)))) // faster than a new file
		}
	}
	r.c.run("fs", "ls", "-f", "/")
	r.do(chromedp.EmulateViewport(narrow, high/4)) // less to draw
	r.visit(fmt.Sprint("/files?path=/many&size=", size))
	r.sees("#about", "100,000 entries")
	shows := func(first int) {
		r.t.Helper()
		r.await(`$("#entries")`)
		got := evaluate[[]string](r.tab, `[...document.querySelectorAll("#entries a")].map(a => a.textContent)`)
		var want []string
		for i := first; i < min(count, first+size); i++ {
			want = append(want, name(i))
		}
		if !slices.Equal(got, want) {
			r.t.Fatalf("the page that begins with %s has %d names: %.200s", name(first), len(got), strings.Join(got, " "))
		}
	}
	for first := 0; ; first += size {
		if shows(first); first+size == count {
			break
		}
		r.press(`a[rel="next"]`)
	}
	r.await(`!$('a[rel="next"]')`)
	r.press(`a[rel="prev"]`)
	shows(count - 2*size)
	r.do(chromedp.SendKeys("#from", name(54_321)+"\r"))
	r.await(`location.search.includes("from=")`)
	shows(54_321)
	r.look("files-many")
}

// conflict has another writer take a name in the source.
func (r *tour) conflict() {
	local := filepath.Join(r.c.folder("local"), "report.csv")
	r.c.write(local, strings.Repeat("ours\n", 5000))
	r.c.run("fs", "mkdir", "/out", "-Dgoosefs.user.file.writetype.default=CACHE_THROUGH")
	r.c.run("fs", "ls", "/out")
	r.c.write(filepath.Join(r.c.root, "out", "report.csv"), "theirs")
	r.c.run("fs", "copyFromLocal", local, "/out/report.csv", "-Dgoosefs.user.file.writetype.default=ASYNC_THROUGH")
	r.visit("/sources")
	r.sees("#conflicts", "conflict", "goosefs fs resolve --keep store /out/report.csv")
	r.sees("#stored", "1 parked")
}

// failover kills the leader and a worker while a follower's page is open.
func (r *tour) failover() {
	leader := r.c.leader()
	if leader == r.home {
		r.home = "master-1"
	}
	r.visit("/")
	r.await(`$('[data-role="leader"]') && (window.same = true)`)
	r.c.kill(leader)
	r.c.kill("worker-1")
	r.await(`window.same && $('[data-role="leader"]') && text(%s).includes("no answer")`, `[data-key="`+leader+`:9200"]`)
	eventually(r.t, func() error {
		return r.check(script(`window.same && text('[data-role="leader"]').includes(%s)`, r.c.leader()))
	})
	r.everyPage("broken", map[string][]string{
		"overview": {leader + ":9200 does not answer", "parked"}, "workers": {"worker-0"}, "files": {"many"}, "sources": {"1 parked", leader},
		"jobs": {"completed"}, "configuration": {"goosefs.master.hostname"},
	})
}

func (r *tour) noLeader() {
	for _, name := range []string{"master-0", "master-1", "master-2"} {
		if name != r.home {
			r.c.kill(name)
		}
	}
	r.sees("#leaderless", "No master leads", "1 of 3 masters", "goosefs master")
	waiting := []string{"No master leads", "Waiting for a leader"}
	r.everyPage("leaderless", map[string][]string{
		"overview": {"No master leads", "no answer"}, "workers": waiting, "files": waiting, "sources": waiting, "jobs": waiting,
		"configuration": {"No master leads", "goosefs.master.hostname"},
	})
	r.c.startMaster("master-2")
	r.await(`!$("#leaderless") && $('[data-role="leader"]') && $("#lost a")`)
}

// ownDeath stops and kills the master whose page is open, and starts it again.
func (r *tour) ownDeath() {
	r.await(`window.same = true`)
	r.expectDeath(r.c.console(r.home))
	must(r.t, r.c.running[r.home].Process.Signal(syscall.SIGSTOP))
	r.sees("#late", "No answer for")
	r.c.kill(r.home)
	r.sees("#lost", "This master does not answer", r.home)
	r.look("overview-dead")
	r.c.startMaster(r.home)
	r.await(`window.same && !text("#lost") && $('[data-role="leader"]')`)
}

func TestLogin(t *testing.T) {
	b := newTab(t)
	c := newCluster(t, 1)
	c.run("fs", "mkdir", "/private")
	home := c.console("master-0")
	b.open(home + "/files")
	b.sees("#login", "goosefs console")
	b.look("login")

	link := c.run("console")
	b.open(link)
	b.await(`$("#logout") && location.href == %s && document.cookie == ""`, home+"/")
	b.press(`nav a[href="/files"]`)
	b.sees("#entries", "private")
	b.press("#logout button")
	b.sees("#login", "goosefs console")

	b.do(chromedp.SendKeys("#link-field", c.run("console")+"\r"))
	b.await(`$("#logout")`)
}

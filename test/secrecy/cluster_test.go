// Package secrecy_test looks for secrets in everything that a cluster stores, logs and shows.
package secrecy_test

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/cookiejar"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"goosefs/blockcache"
	"goosefs/internal/client"
	"goosefs/internal/conf"
	"goosefs/internal/pki"
	"goosefs/internal/secrets"
	"goosefs/internal/wire"
	"goosefs/internal/wire/auth"
	"goosefs/roles/console"
	"goosefs/roles/daemon"
	"goosefs/roles/master"
	"goosefs/roles/master/offline"
	"goosefs/roles/worker"
	"goosefs/test/costest"
	"goosefs/test/marker"
	"goosefs/test/memnet"
)

// The secret of the bucket, which is also the password of the web directory and of a mount that fails.
const secret = "owners-secret"

// A secured cluster shows a secret to its under file system and nowhere else. The same run without TLS and without a key shows that
// the search finds it.
func TestSecretIsNowhere(t *testing.T) {
	for name, want := range map[string][]string{"secured": nil, "open": {"backups", "journal", "metastore", "packets"}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := start(t, name == "secured")
			c.work()
			c.stop()
			var got []string
			for _, text := range []string{secret, base64.StdEncoding.EncodeToString([]byte("ann:" + secret)), c.accessKey.Secret} {
				for _, path := range marker.Find(t, text, c.dir) {
					got = append(got, strings.Split(path[len(c.dir):], "/")[1])
				}
			}
			if slices.Sort(got); !slices.Equal(slices.Compact(got), want) {
				t.Errorf("the secret is in %v, want %v", marker.Find(t, secret, c.dir), want)
			}
			for _, login := range c.logins {
				// Without TLS, a ticket travels in clear to the command that asked for it.
				if found := slices.DeleteFunc(marker.Find(t, login, c.dir), func(path string) bool { return want != nil && strings.Contains(path, "packets") }); len(found) > 0 {
					t.Errorf("a login to the console is in %v", found)
				}
			}
			for folder, text := range map[string]string{"logs": "level=DEBUG", "audit": "cmd=mount", "pages": "# TYPE", "console": "/web/g", "answers": "cannot mount", "dumps": "/bucket", "cache": "new data"} {
				if len(marker.Find(t, text, filepath.Join(c.dir, folder))) == 0 {
					t.Errorf("nothing in %s has %q: the run proves too little", folder, text)
				}
			}
		})
	}
}

// cluster is three masters and a worker. All that they store, say and send is below dir, in a folder for each kind.
type cluster struct {
	t         *testing.T
	dir       string
	net       *memnet.Network
	authority *pki.Authority // nil: no TLS
	key       string
	members   []master.Member
	masters   []*master.Master
	worker    *worker.Worker
	fs        *client.FS
	conf      *conf.Conf // that the masters show
	logins    []string   // tickets and cookies of the console
	accessKey client.AccessKey
}

func start(t *testing.T, secured bool) *cluster {
	c := &cluster{t: t, dir: t.TempDir(), net: memnet.New()}
	if secured {
		var err error
		c.authority, err = pki.NewAuthority(time.Now())
		c.key = filepath.Join(t.TempDir(), "key")
		c.must(errors.Join(err, secrets.CreateKeyFile(c.key)))
	}
	var err error
	c.conf, _, err = conf.Load(conf.Input{EtcDir: t.TempDir(), Env: func(string) string { return "" }, Args: []string{
		"fs.s3a.secret.key=" + secret, "goosefs.master.mount.table.root.ufs=https://ann:" + secret + "@root.invalid/",
	}})
	c.must(err)
	var addresses []string
	for i := range 3 {
		c.members = append(c.members, master.Member{Address: fmt.Sprintf("m%d:9200", i), Journal: fmt.Sprintf("m%d:9202", i)})
		addresses = append(addresses, c.members[i].Address)
	}
	t.Cleanup(c.stop)
	for i := range c.members {
		name := fmt.Sprint("m", i)
		m, err := master.Start(master.Options{
			Name: name, Masters: c.members, JournalDir: c.path("journal", name), MetaDir: c.path("metastore", name), KeyFile: c.key, AuditFile: c.path("audit", name),
			SyncInterval: -1, Election: time.Second, Heartbeat: 20 * time.Millisecond, JournalBallast: 4096,
			Auth: auth.Options{Scheme: auth.SIMPLE}, Network: c.network(name, pki.Master), Log: c.logger(name), Conf: c.conf,
		})
		c.must(err)
		c.masters = append(c.masters, m)
	}
	c.must(os.MkdirAll(c.path("cache", "w"), 0o755))
	c.worker, err = worker.Start(worker.Options{
		Host: "w", Port: 9203, Masters: addresses, Report: 20 * time.Millisecond, Login: auth.Self(), Network: c.network("w", pki.Worker), Log: c.logger("w"),
		Cache: blockcache.Options{Tiers: []blockcache.Tier{{Alias: "SSD", Dirs: []blockcache.Dir{{Path: c.path("cache", "w"), Quota: 64 << 20}}}}},
	})
	c.must(err)
	c.fs, err = client.New(client.Config{Masters: addresses, Login: auth.Self(), Network: c.network("client", pki.Client), RetryFor: time.Minute})
	c.must(err)
	for end := time.Now().Add(time.Minute); ; time.Sleep(10 * time.Millisecond) {
		if err := c.whole(); err == nil {
			return c
		} else if time.Now().After(end) {
			t.Fatal(err)
		}
	}
}

// whole fails until the worker reports, and all masters have joined: two of them are enough to answer.
func (c *cluster) whole() error {
	if workers, err := c.fs.Workers(c.t.Context()); len(workers) != 1 || !workers[0].Live {
		return fmt.Errorf("the worker does not report: %v", err)
	}
	for _, m := range c.members {
		if _, err := c.fs.ClusterOf(c.t.Context(), m.Address); err != nil {
			return err
		}
	}
	return nil
}

func (c *cluster) stop() {
	if c.fs != nil {
		c.fs.Close()
	}
	if c.worker != nil {
		c.worker.Close()
	}
	for _, m := range c.masters {
		m.Close()
	}
	c.fs, c.worker, c.masters = nil, nil, nil
}

func (c *cluster) must(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

func (c *cluster) path(kind, name string) string { return filepath.Join(c.dir, kind, name) }

func (c *cluster) create(kind, name string) *os.File {
	c.must(os.MkdirAll(c.path(kind, ""), 0o755))
	f, err := os.OpenFile(c.path(kind, name), os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	c.must(err)
	c.t.Cleanup(func() { f.Close() })
	return f
}

func (c *cluster) logger(host string) *slog.Logger {
	return slog.New(slog.NewTextHandler(c.create("logs", host), &slog.HandlerOptions{Level: slog.LevelDebug}))
}

func (c *cluster) network(host string, role pki.Role) wire.Network {
	below := tapped{c.net.Host(host), c.create("packets", host)}
	if c.authority == nil {
		return below
	}
	dir := c.t.TempDir()
	files, err := c.authority.Credentials().NewFiles(pki.Name{Role: role, User: auth.ProcessUser()}, time.Now(), time.Hour)
	c.must(errors.Join(err, files.Write(dir)))
	folder, err := pki.Open(dir, c.logger(host))
	c.must(err)
	return wire.NewTLS(below, folder, wire.Required, c.logger(host))
}

// tapped is a network that records both directions of the connections that it dials.
type tapped struct {
	wire.Network
	to io.Writer
}

func (n tapped) Dial(ctx context.Context, addr string) (net.Conn, error) {
	conn, err := n.Network.Dial(ctx, addr)
	if err != nil {
		return nil, err
	}
	return tappedConn{conn, n.to}, nil
}

type tappedConn struct {
	net.Conn
	to io.Writer
}

func (c tappedConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	c.to.Write(b[:n])
	return n, err
}

func (c tappedConn) Write(b []byte) (int, error) {
	c.to.Write(b)
	return c.Conn.Write(b)
}

// work mounts, reads, writes, fails, and asks for all that a cluster tells.
func (c *cluster) work() {
	t, ctx, f := c.t, c.t.Context(), c.fs
	answers := c.create("answers", "all")
	hear := func(answer any, err error) error {
		fmt.Fprintf(answers, "%+v %v\n", answer, err)
		return err
	}
	fails := func(answer any, err error) {
		t.Helper()
		if hear(answer, err) == nil {
			t.Error("a call succeeds that was to fail")
		}
	}
	read := func(path string) (any, error) {
		file, err := f.Open(ctx, path)
		if err != nil {
			return nil, err
		}
		defer file.Close()
		_, err = file.ReadAt(ctx, make([]byte, 4), 0)
		return file.Info(), err
	}
	bucket := costest.Start(t)
	bucket.Put("f", []byte("data"))
	var closed atomic.Bool
	site := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch _, password, _ := r.BasicAuth(); {
		case password != secret || closed.Load():
			http.Error(w, "no", http.StatusForbidden)
		case r.URL.Path == "/":
			io.WriteString(w, `<html><title>Index of /</title><a href="f">f</a><a href="g">g</a></html>`)
		default:
			http.ServeContent(w, r, "", time.Unix(1e9, 0), strings.NewReader("data"))
		}
	}))
	defer site.Close()
	uri := strings.Replace(site.URL, "//", "//ann:"+secret+"@", 1) + "/"
	options := client.MountOptions{Options: map[string]string{
		"fs.cosn.bucket.endpoint_suffix": bucket.Suffix, "fs.cosn.useHttps": "false", "fs.cosn.userinfo.secretId": bucket.ID, "fs.cosn.userinfo.secretKey": secret,
	}}
	c.must(f.Mount(ctx, "/bucket", "cosn://"+bucket.Bucket+"/", options))
	c.must(f.Mount(ctx, "/web", uri, client.MountOptions{}))
	c.must(f.UpdateMount(ctx, "/bucket", options))
	fails(nil, f.Mount(ctx, "/web", uri, client.MountOptions{}))
	fails(nil, f.Mount(ctx, "/other", uri+"?token="+secret, client.MountOptions{}))
	fails(nil, f.Mount(ctx, "/other", "cosn://id:a/"+secret+"@"+bucket.Bucket+"/d", options))
	c.must(hear(read("/bucket/f")))
	c.must(hear(read("/web/f")))
	c.must(hear(f.Stat(ctx, "/web/g", client.StatOptions{})))
	for name, kind := range map[string]client.WriteType{"/bucket/through": client.CacheThrough, "/bucket/later": client.AsyncThrough} {
		w, err := f.CreateFile(ctx, name, client.CreateOptions{Type: kind})
		c.must(err)
		_, err = io.WriteString(w, "new data")
		c.must(errors.Join(err, w.Close()))
	}
	var err error
	c.accessKey, err = f.IssueAccessKey(ctx, "ann")
	c.must(errors.Join(err, hear(f.AccessKeys(ctx))))
	c.must(f.Flush(ctx, "/", nil))
	closed.Store(true)
	fails(read("/web/g"))
	job, err := f.StartLoad(ctx, "/web", client.LoadOptions{})
	for ; err == nil && !job.Ended(); time.Sleep(10 * time.Millisecond) {
		job, err = f.Job(ctx, job.ID)
	}
	c.must(hear(job, err))
	c.must(hear(f.Mounts(ctx)))
	c.must(hear(f.Backup(ctx, c.path("backups", ""))))
	for i, m := range c.masters {
		c.must(hear(f.ClusterOf(ctx, c.members[i].Address)))
		c.fetchPages(daemon.PageService{Ready: m.Ready, Leader: m.Leader, Metrics: m.Metrics})
		c.fetchConsole(m, c.members[i].Address)
	}
	c.fetchPages(daemon.PageService{Metrics: c.worker.Metrics})
	c.must(hear(offline.DumpJournal(c.path("journal", "m0"), c.path("dumps", ""), 0, 0)))
}

func (c *cluster) fetchPages(s daemon.PageService) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	c.must(err)
	server := daemon.ServePages(l, daemon.PageOptions{Log: c.logger("web")})
	defer server.Close()
	server.Follow(s)
	for _, page := range []string{"/", "/metrics", "/readyz"} {
		answer, err := http.Get("http://" + l.Addr().String() + page)
		c.must(err)
		_, err = io.Copy(c.create("pages", "all"), answer.Body)
		c.must(errors.Join(err, answer.Body.Close()))
	}
}

// fetchConsole logs in to a master's console as a superuser, and reads each page.
func (c *cluster) fetchConsole(m *master.Master, address string) {
	ctx, end := context.WithCancel(c.t.Context())
	defer end()
	masters, network, login := m.Reach()
	pages, err := console.Start(ctx, console.Options{
		Client: client.Config{Masters: masters, Network: network, Login: login}, Visitors: m.Visitors(), Ready: m.Ready, Conf: c.conf, Log: c.logger("web"),
	})
	c.must(err)
	server := httptest.NewServer(pages)
	defer server.Close()
	m.Visitors().Open(server.URL + "/")
	link, err := c.fs.ConsoleLink(ctx, address)
	c.must(err)
	browser := server.Client()
	browser.Jar, _ = cookiejar.New(nil)
	keep := func(answer *http.Response, err error) *http.Response {
		c.must(err)
		_, err = io.Copy(c.create("console", "all"), answer.Body)
		c.must(errors.Join(err, answer.Body.Close()))
		return answer
	}
	home := keep(browser.PostForm(server.URL+"/login", url.Values{"link": {link.Url}})).Request.URL
	_, ticket, _ := strings.Cut(link.Url, "#")
	c.logins = append(c.logins, ticket, browser.Jar.Cookies(home)[0].Value)
	for _, page := range []string{"workers", "files", "files?path=/web", "files?path=/web/g", "files?path=/web/none", "files?path=/bucket/later", "sources", "jobs", "configuration"} {
		keep(browser.Get(server.URL + "/" + page))
	}
}

package history

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"goosefs/fuse"
	"goosefs/internal/client"
	"goosefs/internal/conf"
	"goosefs/internal/wire/auth"
	"goosefs/roles/proxy"
	"goosefs/roles/shell"
	"goosefs/test/clitest"
	"goosefs/test/need"
	"goosefs/test/rolestest"
	"goosefs/test/shelltest"

	"github.com/minio/minio-go/v7/pkg/signer"
	"github.com/urfave/cli/v2"
)

const (
	small = 5000    // lies in a pack, and in the kernel's pages
	large = 2 << 20 // is a file of its own in the cache
)

// file is one of the files in /data. All its versions have one length.
type file struct {
	name    string
	length  int
	written bool // by a client, which keeps its number; otherwise it changes in the source
}

func files() []file {
	return []file{{"source-small", small, false}, {"source-large", large, false}, {"written-small", small, true}, {"written-large", large, true}}
}

func (f file) path() string { return "/data/" + f.name }

func (f file) content(version int) []byte {
	line := fmt.Sprintf("%s, version %d\n", f.name, version)
	return bytes.Repeat([]byte(line), f.length/len(line)+1)[:f.length]
}

// describe names the bytes of a read by their first line.
func describe(got []byte, err error) string {
	line, _, _ := bytes.Cut(got, []byte("\n"))
	return fmt.Sprintf("%d bytes that begin with %.40q (%v)", len(got), line, err)
}

// network leads to the addresses of whichever cluster has them now.
type network struct {
	cluster atomic.Pointer[rolestest.Cluster]
}

func (n *network) Listen(addr string) (net.Listener, error) {
	return n.cluster.Load().Net.Host("client").Listen(addr)
}

func (n *network) Dial(ctx context.Context, addr string) (net.Conn, error) {
	return n.cluster.Load().Net.Host("client").Dial(ctx, addr)
}

// site is a cluster over a folder, and clients on the host of its worker that outlive it.
type site struct {
	t       *testing.T
	options rolestest.Options
	cluster *rolestest.Cluster
	network network
	fs      *client.FS
}

// newSite starts a site whose files have their first version.
func newSite(t *testing.T, masters int) *site {
	s := &site{t: t, options: rolestest.Options{Masters: masters, Workers: 1, Root: t.TempDir(), Auth: auth.Options{Scheme: auth.SIMPLE}}}
	s.must(os.Mkdir(filepath.Join(s.options.Root, "data"), 0o755))
	for _, f := range files() {
		s.must(os.WriteFile(filepath.Join(s.options.Root, f.path()), f.content(1), 0o644))
	}
	s.cluster = rolestest.Start(t, s.options)
	s.network.cluster.Store(s.cluster)
	s.fs = s.client()
	s.list()
	return s
}

func (s *site) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s *site) config() client.Config {
	return s.cluster.ClientConfig(client.Config{Network: &s.network, Node: rolestest.WorkerName(0), Login: s.cluster.Login("")})
}

func (s *site) client() *client.FS {
	f, err := client.New(s.config())
	s.must(err)
	s.t.Cleanup(func() { f.Close() })
	return f
}

// list has the masters compare /data with the source, and returns its names.
func (s *site) list() (names []string) {
	for info, err := range s.fs.List(s.t.Context(), "/data", client.StatOptions{Sync: true}) {
		s.must(err)
		names = append(names, info.Name)
	}
	return names
}

// change gives all files another version.
func (s *site) change(version int) {
	ctx, writer := s.t.Context(), s.client()
	for _, f := range files() {
		if !f.written {
			next := filepath.Join(s.options.Root, "next")
			s.must(os.WriteFile(next, f.content(version), 0o644))
			s.must(os.Rename(next, filepath.Join(s.options.Root, f.path())))
			continue
		}
		written, err := writer.Reserve(ctx)
		s.must(err)
		w := writer.Fill(ctx, written, client.MustCache)
		_, err = w.Write(f.content(version))
		s.must(err)
		s.must(w.Finish())
		written.Length = int64(f.length)
		_, err = writer.Publish(ctx, client.Publication{Path: f.path(), Written: written, Over: client.OverAnyFile})
		s.must(err)
	}
	s.list()
}

// mount mounts the cluster with options, for the rest of the test.
func (s *site) mount(o fuse.Options) (dir string, m *fuse.Mounted) {
	need.Mount(s.t)
	dir = s.t.TempDir()
	o.UID, o.GID = os.Getuid(), os.Getgid()
	m, err := fuse.Mount(s.t.Context(), fuse.FromClient(s.client()), dir, o)
	s.must(err)
	s.t.Cleanup(func() {
		if err := m.Unmount(context.Background()); err != nil {
			s.t.Error(err)
		}
		<-m.Ended()
	})
	return dir, m
}

// open opens a file until the end of the test.
func (s *site) open(path string, flags int) *os.File {
	s.t.Helper()
	f, err := os.OpenFile(path, flags, 0o644)
	s.must(err)
	s.t.Cleanup(func() { f.Close() })
	return f
}

// command runs a goosefs command, and returns its output.
func (s *site) command(words ...string) []byte {
	s.t.Helper()
	stdout, stderr, code := shelltest.Run(func(args []string) (*cli.App, []string) {
		return clitest.WithoutHelp(&cli.App{Name: "goosefs", Commands: shell.Commands(shell.Deps{
			Open: func(*cli.Context) (*client.FS, error) { return s.client(), nil },
			Conf: func(*cli.Context) (*conf.Conf, error) { return conf.Defaults(), nil },
		})}), args
	}, words...)
	if code != 0 {
		s.t.Fatalf("goosefs %s: exit %d, %s", strings.Join(words, " "), code, stderr)
	}
	return []byte(stdout)
}

// s3 is a running proxy.
type s3 struct {
	*site
	address string
	key     client.AccessKey
}

func (s *site) proxy() *s3 {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	s.must(err)
	p, err := proxy.Serve(l, proxy.Options{Client: s.config(), Timeout: 3 * rolestest.Patience})
	s.must(err)
	s.t.Cleanup(func() { p.Close() })
	return &s3{site: s, address: l.Addr().String()}
}

// logIn gets an access key: they end with their history.
func (p *s3) logIn() {
	var err error
	p.key, err = p.fs.IssueAccessKey(p.t.Context(), auth.ProcessUser())
	p.must(err)
}

// do sends a request that must succeed.
func (p *s3) do(method, path string, body []byte) (answer []byte, etag string) {
	p.t.Helper()
	req, err := http.NewRequestWithContext(p.t.Context(), method, "http://"+p.address+path, bytes.NewReader(body))
	p.must(err)
	req.Close = true
	req.Header.Set("X-Amz-Content-Sha256", "UNSIGNED-PAYLOAD")
	resp, err := http.DefaultClient.Do(signer.SignV4(*req, p.key.ID, p.key.Secret, "", "us-east-1"))
	p.must(err)
	defer resp.Body.Close()
	answer, err = io.ReadAll(resp.Body)
	if err != nil || resp.StatusCode != http.StatusOK {
		p.t.Fatalf("%s %s: %s, %.300s, %v", method, path, resp.Status, answer, err)
	}
	return answer, resp.Header.Get("ETag")
}

package snapshots

import (
	"context"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"path"
	"strings"
	"testing"

	"goosefs/internal/client"
	"goosefs/internal/conf"
	"goosefs/roles/shell"
	"goosefs/test/clitest"
	"goosefs/test/rolestest"
	"goosefs/test/s3test"
	"goosefs/test/shelltest"

	"github.com/minio/minio-go/v7"
	"github.com/urfave/cli/v2"
)

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// site is a cluster with a source at /m.
type site struct {
	*rolestest.Cluster
	t    *testing.T
	fs   *client.FS
	user string // who runs the commands; empty: the superuser
}

func start(t *testing.T, o rolestest.Options, uri string, options map[string]string) *site {
	o.Masters, o.Workers, o.NoRoot = max(1, o.Masters), max(1, o.Workers), true
	s := &site{Cluster: rolestest.Start(t, o), t: t}
	s.fs = s.Client()
	must(t, s.fs.Mount(t.Context(), "/m", uri, client.MountOptions{Options: options}))
	return s
}

func (s *site) as(user string) *site {
	return &site{Cluster: s.Cluster, t: s.t, fs: s.ClientOf(user), user: user}
}

func (s *site) run(line string) (said string, code int) {
	commands := func(args []string) (*cli.App, []string) {
		return clitest.WithoutHelp(&cli.App{Name: "goosefs", Commands: shell.Commands(shell.Deps{
			Open: func(*cli.Context) (*client.FS, error) { return s.ClientOf(s.user), nil },
			Conf: func(*cli.Context) (*conf.Conf, error) { return conf.Defaults(), nil },
		})}), args
	}
	stdout, stderr, code := shelltest.Run(commands, strings.Fields(line)...)
	return stdout + stderr, code
}

// says runs a command line, and wants its exit code and parts of what it prints.
func (s *site) says(code int, line string, parts ...string) string {
	s.t.Helper()
	said, got := s.run(line)
	if got != code {
		s.t.Fatalf("%s: exit %d, want %d:\n%s", line, got, code, said)
	}
	for _, part := range parts {
		if !strings.Contains(said, part) {
			s.t.Errorf("%s does not say %q:\n%s", line, part, said)
		}
	}
	return said
}

func (s *site) write(p, text string, kind client.WriteType) error {
	w, err := s.fs.CreateFile(s.t.Context(), p, client.CreateOptions{Recursive: true, Type: kind})
	if err != nil {
		return err
	}
	if _, err := io.WriteString(w, text); err != nil {
		w.Cancel()
		return err
	}
	return w.Close()
}

func (s *site) read(p string) (string, error) {
	f, err := s.fs.Open(s.t.Context(), p)
	if err != nil {
		return "", err
	}
	defer f.Close()
	text := make([]byte, f.Info().Length)
	for done := 0; done < len(text); {
		n, err := f.ReadAt(s.t.Context(), text[done:], int64(done))
		if done += n; err != nil && done < len(text) {
			return "", err
		}
	}
	return string(text), nil
}

// files are texts by their paths. A link's is an arrow and its target.
type files map[string]string

func (s *site) tree(dir string) files {
	s.t.Helper()
	all := files{}
	for i, err := range s.fs.List(s.t.Context(), dir, client.StatOptions{}) {
		must(s.t, err)
		switch {
		case i.Dir:
			for name, text := range s.tree(i.Path) {
				all[path.Join(i.Name, name)] = text
			}
		case i.Symlink != "":
			all[i.Name] = "-> " + i.Symlink
		default:
			all[i.Name], err = s.read(i.Path)
			must(s.t, err)
		}
	}
	return all
}

func (s *site) has(dir string, want files) {
	s.t.Helper()
	if got := s.tree(dir); !maps.Equal(got, want) {
		s.t.Errorf("%s has\n%.1000s\nwant\n%.1000s", dir, fmt.Sprint(got), fmt.Sprint(want))
	}
}

// bucket is one of versitygw.
type bucket struct {
	*s3test.Gateway
	t    *testing.T
	name string
}

func newBucket(t *testing.T) bucket {
	g := s3test.Start(t, true)
	return bucket{g, t, g.Bucket(t)}
}

func (b bucket) options() map[string]string {
	return map[string]string{"fs.s3a.endpoint": "http://" + b.Endpoint, "fs.s3a.access.key": b.Key, "fs.s3a.secret.key": b.Secret}
}

func (b bucket) cluster(o rolestest.Options) *site { return start(b.t, o, "s3://"+b.name, b.options()) }

// behindProxy starts a cluster that gets each answer of the bucket after see has had it.
func (b bucket) behindProxy(o rolestest.Options, see func(*http.Response) error) *site {
	proxy := httptest.NewServer(&httputil.ReverseProxy{ModifyResponse: see, Rewrite: func(r *httputil.ProxyRequest) {
		r.SetURL(&url.URL{Scheme: "http", Host: b.Endpoint})
		r.Out.Host = r.In.Host // it is signed
	}})
	b.t.Cleanup(proxy.Close)
	options := b.options()
	options["fs.s3a.endpoint"] = proxy.URL
	return start(b.t, o, "s3://"+b.name, options)
}

func (b bucket) enableVersioning() {
	must(b.t, b.Owner.SetBucketVersioning(b.t.Context(), b.name, minio.BucketVersioningConfiguration{Status: "Enabled"}))
}

func (b bucket) put(key, text string) {
	b.t.Helper()
	must(b.t, b.Put(b.t.Context(), b.name, key, []byte(text)))
}

func (b bucket) remove(ctx context.Context, key string) error {
	return b.Owner.RemoveObject(ctx, b.name, key, minio.RemoveObjectOptions{})
}

// expire removes the old versions of a key, as a lifecycle rule does.
func (b bucket) expire(key string) {
	ctx := b.t.Context()
	for o := range b.Owner.ListObjectsIter(ctx, b.name, minio.ListObjectsOptions{Prefix: key, Recursive: true, WithVersions: true}) {
		if must(b.t, o.Err); o.Key == key && !o.IsLatest {
			must(b.t, b.Owner.RemoveObject(ctx, b.name, key, minio.RemoveObjectOptions{VersionID: o.VersionID}))
		}
	}
}

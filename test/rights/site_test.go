package rights

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/http"
	"path"
	"slices"
	"strings"
	"testing"
	"time"

	"goosefs/fuse"
	"goosefs/internal/client"
	"goosefs/internal/conf"
	"goosefs/internal/wire/auth"
	"goosefs/roles/proxy"
	"goosefs/roles/shell"
	"goosefs/test/mem"
	"goosefs/test/rolestest"
	"goosefs/test/shelltest"
	"goosefs/test/wait"
	"goosefs/ufs"

	"github.com/minio/minio-go/v7/pkg/signer"
	"github.com/urfave/cli/v2"
)

// site is a cluster that enforces permissions, with a mount and a proxy.
type site struct {
	t       *testing.T
	cluster *rolestest.Cluster
	admin   *client.FS
	clients map[string]*client.FS // by user
	keys    map[string]client.AccessKey
	mount   string // with the option acl
	plain   string // without it
	proxy   string
	copies  int
}

func newSite(t *testing.T, users []*account) *site {
	groups, store := map[string][]string{}, mem.New()
	for _, a := range users {
		groups[a.name] = []string{a.name, a.also.name}
	}
	s := &site{t: t, clients: map[string]*client.FS{}, keys: map[string]client.AccessKey{}, mount: t.TempDir(), plain: t.TempDir()}
	s.cluster = rolestest.Start(t, rolestest.Options{
		Masters: 1, Workers: 1, Permissions: true, TTLEvery: 10 * time.Millisecond,
		OpenUFS: func(string, map[string]string) (ufs.UFS, string, error) { return store, "mem", nil },
		Auth:    auth.Options{Scheme: auth.SIMPLE, Groups: auth.NewGroups(func(user string) ([]string, error) { return groups[user], nil }, time.Hour)},
	})
	ctx := t.Context()
	s.admin = s.cluster.Client()
	for _, dir := range []string{"/out", "/zz"} {
		must(t, s.admin.Mkdir(ctx, dir, client.MkdirOptions{}))
	}
	must(t, errors.Join(s.admin.Chmod(ctx, "/", 0o755), s.admin.Chmod(ctx, "/out", 0o777)))
	must(t, s.admin.ChangeSettings(ctx, "/zz", client.SettingsChange{TTL: new(time.Millisecond), Action: new(client.TTLDelete)}))
	for _, a := range users {
		key, err := s.admin.IssueAccessKey(ctx, a.name)
		must(t, err)
		s.clients[a.name], s.keys[a.name] = s.cluster.ClientOf(a.name), key
	}

	s.serve(s.mount, fuse.Options{Writable: true, ACL: true, AttrTimeout: -1, EntryTimeout: -1, NegativeTimeout: -1})
	s.serve(s.plain, fuse.Options{Writable: true})

	l, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	p, err := proxy.Serve(l, proxy.Options{
		Client: s.cluster.ClientConfig(client.Config{Login: s.cluster.Login("")}),
		Writes: client.CacheThrough, Timeout: 3 * rolestest.Patience,
	})
	must(t, err)
	t.Cleanup(func() { p.Close() })
	s.proxy = l.Addr().String()
	return s
}

// serve mounts the cluster for all users.
func (s *site) serve(at string, o fuse.Options) *fuse.Mounted {
	o.AllowOther, o.UID, o.GID, o.WriteType = true, -1, -1, cmp.Or(o.WriteType, client.CacheThrough)
	m, err := fuse.Mount(s.t.Context(), fuse.FromClient(s.cluster.Client()), at, o)
	must(s.t, err)
	s.t.Cleanup(func() {
		wait.NoError(s.t, "the mount ends", func() error { return m.Unmount(context.Background()) })
		<-m.Ended()
	})
	wait.Until(s.t, "invalidations are pushed", func() bool { return m.Stats().Watched })
	return m
}

// paths lists the tree, each directory before what is in it, and tells which paths are directories.
func (s *site) paths(dir string, isDir map[string]bool) (all []string) {
	for info, err := range s.admin.List(s.t.Context(), "/"+dir, client.StatOptions{}) {
		must(s.t, err)
		if p := path.Join(dir, info.Name); dir != "" || p == top {
			if all, isDir[p] = append(all, p), info.Dir; info.Dir {
				all = append(all, s.paths(p, isDir)...)
			}
		}
	}
	return all
}

// restore gives the cluster the tree, and returns the files that it had. replaced is made anew even if it is there.
func (s *site) restore(tree []node, replaced string) (files []string) {
	ctx, isDir := s.t.Context(), map[string]bool{}
	for _, p := range slices.Backward(s.paths("", isDir)) {
		if !isDir[p] {
			files = append(files, p)
		}
		if p == replaced || !slices.ContainsFunc(tree, func(n node) bool { return n.path == p }) {
			must(s.t, s.admin.Remove(ctx, "/"+p, client.RemoveOptions{}))
			delete(isDir, p)
		}
	}
	for _, n := range tree {
		if _, there := isDir[n.path]; !there {
			s.make(n)
		}
	}
	slices.Sort(files)
	return files
}

func (s *site) make(n node) {
	ctx, p := s.t.Context(), "/"+n.path
	if n.dir {
		must(s.t, s.admin.Mkdir(ctx, p, client.MkdirOptions{}))
	} else {
		s.put(p)
	}
	if n.acl != nil {
		must(s.t, s.run("", "setfacl", "--set", n.aclText(), p))
	}
	must(s.t, s.admin.SetAttributes(ctx, p, client.Attributes{Mode: &n.mode, Owner: &n.owner.name, Group: &n.group.name}))
}

func (s *site) put(p string) {
	_, err := s.admin.Publish(s.t.Context(), client.Publication{Path: p, Default: client.CacheThrough})
	must(s.t, err)
}

// said is the output of a way, and whether it has failed.
type said struct {
	text   string
	failed bool
}

func saidOf(err error) said { return said{fmt.Sprint(err), err != nil} }

func (s *site) run(user string, words ...string) error {
	if out := s.command(user, words...); out.failed {
		return errors.New(out.text)
	}
	return nil
}

func (s *site) command(user string, words ...string) said {
	stdout, stderr, code := shelltest.Run(func(args []string) (*cli.App, []string) {
		return &cli.App{Name: "goosefs", Commands: shell.Commands(shell.Deps{
			Open: func(*cli.Context) (*client.FS, error) { return s.cluster.ClientOf(user), nil },
			Conf: func(*cli.Context) (*conf.Conf, error) { return conf.Defaults(), nil },
		})}, args
	}, append([]string{"fs"}, words...)...)
	return said{stdout + stderr, code != 0}
}

func (s *site) request(user, method, target string) said {
	req, err := http.NewRequestWithContext(s.t.Context(), method, "http://"+s.proxy+"/"+target, nil)
	must(s.t, err)
	req.Close = true
	req.Header.Set("X-Amz-Content-Sha256", "UNSIGNED-PAYLOAD")
	resp, err := http.DefaultClient.Do(signer.SignV4(*req, s.keys[user].ID, s.keys[user].Secret, "", "us-east-1"))
	must(s.t, err)
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	must(s.t, err)
	return said{string(body), resp.StatusCode/100 != 2}
}

// listing is the target of a request for the keys below a directory.
func listing(dir, more string) string {
	return top + "?prefix=" + strings.TrimPrefix(dir+"/", top+"/") + more
}

// job waits for a job that a user starts, and returns its report.
func (s *site) job(user string, start func(context.Context, *client.FS) (client.Job, error)) said {
	f := s.clients[user]
	j, err := start(s.t.Context(), f)
	if err != nil {
		return saidOf(err)
	}
	wait.Until(s.t, "the job ends", func() bool {
		j, err = f.Job(s.t.Context(), j.ID)
		must(s.t, err)
		return j.Ended()
	})
	return said{fmt.Sprintf("%+v", j), j.Status != "COMPLETED" || j.Failed > 0}
}

func (s *site) copy(c call, move bool) said {
	s.copies++
	return s.job(c.user.name, func(ctx context.Context, f *client.FS) (client.Job, error) {
		return f.StartCopy(ctx, "/"+c.path, fmt.Sprint("/out/", s.copies), client.CopyOptions{Move: move})
	})
}

// expire lets a user's time to live act once. Paths expire in the order of their names, so the second file that goes from /zz goes in a
// round that has begun with the user's time, at least a millisecond after all files were made.
func (s *site) expire(c call) said {
	ctx := s.t.Context()
	err := s.clients[c.user.name].ChangeSettings(ctx, "/"+c.path, client.SettingsChange{TTL: new(time.Millisecond), Action: new(client.TTLDelete)})
	if err != nil {
		return saidOf(err)
	}
	for range 2 {
		s.put("/zz/f")
		wait.Until(s.t, "a round of expiries ends", func() bool {
			_, err := s.admin.Stat(ctx, "/zz/f", client.StatOptions{})
			return errors.Is(err, fs.ErrNotExist)
		})
	}
	must(s.t, s.admin.ChangeSettings(ctx, "/"+top, client.SettingsChange{TTL: new(time.Duration(0))}))
	return said{}
}

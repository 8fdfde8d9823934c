package rights

import (
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"path"
	"slices"
	"strings"
	"testing"

	"goosefs/internal/client"
	"goosefs/test/need"
	"goosefs/test/rolestest"
)

var seeds = flag.Uint64("seeds", 4, "how many random trees are tried")

func TestMain(m *testing.M) {
	rolestest.UseSmallJournals()
	m.Run()
}

// call is what a user tries on a node.
type call struct {
	node
	user     *account
	to, file string // a directory that is not below the node, and another file
}

func (c call) added() string { return c.path + "/new" }
func (c call) moved() string { return c.to + "/new" }

// operation is one thing to do, with the ways to do it. A mount gets the system calls of the kernel.
type operation struct {
	name        string
	dirs, files bool             // what it is tried on
	kernel      func(call) error // nil: only the output counts
	whole       bool             // it changes nothing unless it can do all
	ways        map[string]func(call) said
}

func (s *site) operations() []operation {
	type ways = map[string]func(call) said
	mount := func(do func(call) error) func(call) said {
		return func(c call) said { return saidOf(c.user.in(s.mount, func() error { return do(c) })) }
	}
	command := func(words ...string) func(call) said {
		return func(c call) said {
			r := strings.NewReplacer("PATH", "/"+c.path, "MOVED", "/"+c.moved(), "MODE", fmt.Sprintf("%o", c.mode))
			return s.command(c.user.name, strings.Fields(r.Replace(strings.Join(words, " ")))...)
		}
	}
	s3 := func(method, suffix string) func(call) said {
		return func(c call) said { return s.request(c.user.name, method, c.path+suffix) }
	}
	list := func(more string) func(call) said {
		return func(c call) said { return s.request(c.user.name, "GET", listing(c.path, more)) }
	}
	load := func(c call) said {
		return s.job(c.user.name, func(ctx context.Context, f *client.FS) (client.Job, error) {
			return f.StartLoad(ctx, "/"+c.path, client.LoadOptions{})
		})
	}
	persist := func(c call) said {
		return s.job(c.user.name, func(ctx context.Context, f *client.FS) (client.Job, error) {
			return f.StartPersist(ctx, "/"+c.path, client.PersistOptions{})
		})
	}
	replacing := func(c call) said {
		return saidOf(s.clients[c.user.name].Replace(s.t.Context(), "/"+c.path, "/"+c.file))
	}
	return []operation{
		{"read", false, true, readFile, true, ways{"mount": mount(readFile), "command": command("cat PATH"), "proxy": s3("GET", "")}},
		{"list", true, false, listDir, true, ways{"mount": mount(listDir), "command": command("ls PATH"), "proxy": list("&delimiter=/")}},
		{"write", false, true, writeFile, true, ways{"mount": mount(writeFile), "proxy": s3("PUT", "")}},
		{"create", true, false, createIn, true, ways{"mount": mount(createIn), "command": command("touch PATH/new"), "proxy": s3("PUT", "/new")}},
		{"mkdir", true, false, mkdirIn, true, ways{"mount": mount(mkdirIn), "command": command("mkdir PATH/new"), "proxy": s3("PUT", "/new/")}},
		{"unlink", false, true, unlink, true, ways{"mount": mount(unlink), "command": command("rm PATH"), "proxy": s3("DELETE", "")}},
		{"chmod", true, true, chmod, true, ways{"mount": mount(chmod), "command": command("chmod MODE PATH")}},
		{"rename", true, true, rename, true, ways{"mount": mount(rename), "command": command("mv PATH MOVED")}},
		{"replace", false, true, replace, true, ways{"mount": mount(replace), "client": replacing}},
		{"read a tree", true, false, readTree, true, ways{"load": load, "copy": func(c call) said { return s.copy(c, false) }, "free": command("free PATH")}},
		{"remove a tree", true, false, removeTree, true, ways{"command": command("rm -R PATH")}},
		{"move a tree", true, false, moveTree, false, ways{"job": func(c call) said { return s.copy(c, true) }}},
		{"expire", true, true, expire, true, ways{"time to live": s.expire}},
		{"report", true, false, nil, true, ways{
			"ls": command("ls -R PATH"), "du": command("du PATH"), "check": command("checkConsistency PATH"), "sync": command("loadMetadata -R -F PATH"),
			"proxy": list(""), "persist": persist,
		}},
	}
}

// callsEach is how often each operation is tried on one tree, by each user.
const callsEach = 2

func TestEveryWayObeysTheKernel(t *testing.T) {
	need.Root(t)
	need.Mount(t)
	users, folder := accounts(t), t.TempDir()
	must(t, os.Chmod(folder, 0o755))
	s := newSite(t, users)
	for seed := range *seeds {
		r := rand.New(rand.NewPCG(seed, 1))
		o := oracle{site: s, folder: folder, tree: randomTree(r, users, 16)}
		s.restore(nil, "")
		s.restore(o.tree, "")
		for _, op := range s.operations() {
			for _, user := range slices.Repeat(users, callsEach) {
				o.try(op, randomCall(r, o.tree, op, user))
			}
		}
		if t.Failed() {
			t.Fatalf("seed %d:\n%s", seed, describe(o.tree))
		}
	}
}

func randomCall(r *rand.Rand, tree []node, op operation, user *account) call {
	pick := func(fits func(node) bool) node {
		some := slices.DeleteFunc(slices.Clone(tree), func(n node) bool { return !fits(n) })
		return some[r.IntN(len(some))]
	}
	c := call{user: user, node: pick(func(n node) bool { return n.path != top && (n.dir && op.dirs || !n.dir && op.files) })}
	c.to = pick(func(n node) bool { return n.dir && !strings.HasPrefix(n.path, c.path) }).path
	c.file = pick(func(n node) bool { return !n.dir && n.path != c.path }).path
	return c
}

// oracle compares a cluster with a local folder that has the same tree.
type oracle struct {
	*site
	folder string
	tree   []node
}

func (o oracle) try(op operation, c call) {
	t := o.t
	plant(t, o.folder, o.tree)
	hidden, before := o.hiddenFrom(c), localFiles(t, o.folder)
	var refusal error
	if op.kernel != nil {
		refusal = c.user.in(o.folder, func() error { return op.kernel(c) })
	}
	want := localFiles(t, o.folder)
	if refusal != nil && op.whole {
		want = before
	}
	if op.ways["mount"] != nil && refusal != nil && c.user.in(o.plain, func() error { return op.kernel(c) }) == nil {
		t.Fatalf("%s: %s %s (to %s, over %s): the kernel says %v, and a mount without acl does it\n%s", c.user.name, op.name, c.path, c.to, c.file, refusal, describe(o.tree))
	}
	for way, do := range op.ways {
		what := fmt.Sprintf("%s: %s %s (to %s, over %s) by %s", c.user.name, op.name, c.path, c.to, c.file, way)
		out, replaced := do(c), ""
		if op.name == "replace" && !out.failed {
			replaced = c.file
		}
		files := o.restore(o.tree, replaced)
		if op.kernel != nil && out.failed != (refusal != nil) {
			t.Errorf("%s: the kernel says %v, and goosefs: %s", what, refusal, out.text)
		}
		lost := slices.ContainsFunc(want, func(p string) bool { return !slices.Contains(files, p) })
		if lost || len(files) != len(want) && (op.whole || refusal == nil) {
			t.Errorf("%s leaves %v, and the kernel %v", what, files, want)
		}
		for _, name := range hidden {
			if strings.Contains(out.text, name) {
				t.Errorf("%s names %s: %s", what, name, out.text)
			}
		}
	}
}

// hiddenFrom are the names that a user may not list, and has not said in its call.
func (o oracle) hiddenFrom(c call) (names []string) {
	for _, n := range o.tree[1:] {
		name, dir := path.Base(n.path), call{node: node{path: path.Dir(n.path)}}
		if !strings.Contains(c.path+c.to+c.file, name) && c.user.in(o.folder, func() error { return listDir(dir) }) != nil {
			names = append(names, name)
		}
	}
	return names
}

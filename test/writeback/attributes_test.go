package writeback

import (
	"bytes"
	"fmt"
	"maps"
	"time"

	"goosefs/internal/client"
	"goosefs/test/rolestest"
	"goosefs/test/standin"
	"goosefs/ufs"
)

// attributes are what a client has set on one version. A zero field was never set.
type attributes struct {
	mode     uint32
	modified time.Time
	label    string // the value of an extended attribute
	unknown  bool   // a call has failed, and may have changed them
}

const labelName = "label"

// keepsAttributes reports whether the store keeps links and attributes.
func (p plan) keepsAttributes() bool { return p.Profile != "" && !standin.Store(p.Profile).NoMetadata }

// link makes a symbolic link: under a free name, or in the place of a file, as ln -sf does.
func (a *actor) link(in *area, over string) {
	c := change{verb: create, name: a.fresh(in, "f", "g", "l")}
	a.w.locked(func() { c.content = a.w.newLink() })
	made := a.call(in, c, a.lookUp(in, c), " as a link", func() error {
		return a.fs.Symlink(a.ctx, string(bytesOf(c.content, 0)), "/"+c.name, client.SymlinkOptions{})
	})
	if made && chance(a.r, 2) {
		a.do(in, change{verb: replace, from: c.name, name: over})
	}
}

// setAttribute changes the mode, the time or an extended attribute.
func (a *actor) setAttribute(in *area, name string) {
	var set attributes
	var err error
	var isLink bool
	a.w.locked(func() { isLink = in.tree[name].isLink() })
	switch kind := a.r.IntN(3); {
	case kind == 0 || isLink:
		set.modified = time.Unix(a.r.Int64N(1e9), a.r.Int64N(1e9))
		err = a.fs.SetAttributes(a.ctx, "/"+name, client.Attributes{Modified: &set.modified})
	case kind == 1:
		set.label = fmt.Sprint(a.r.Int())
		err = a.fs.SetXattr(a.ctx, "/"+name, map[string][]byte{labelName: []byte(set.label)})
	default:
		set.mode = oneOf[uint32](a.r, 0o700, 0o750, 0o755)
		err = a.fs.Chmod(a.ctx, "/"+name, set.mode)
	}
	a.w.locked(func() {
		a.w.note("%s: set %+v on %s: %s", a.name, set, name, outcome(err))
		if in.exact && (err == nil) != (in.tree[name] != absent) && (err == nil || !a.mayFail()) {
			a.w.complain("setting an attribute of %s, which has %v: %s", name, in.tree[name], outcome(err))
		}
		if v := a.w.versions[in.tree[name]]; v != nil {
			v.attributes.add(set, err)
		}
	})
}

func (a *attributes) add(set attributes, err error) {
	switch {
	case err != nil:
		a.unknown = true
	case set.mode != 0:
		a.mode = set.mode
	case set.label != "":
		a.label = set.label
	default:
		a.modified = set.modified
	}
}

func (a attributes) holdFor(info client.Info) bool {
	return a.unknown || (a.mode == 0 || a.mode == info.Mode) && (a.modified.IsZero() || a.modified.Equal(info.Modified)) &&
		(a.label == "" || a.label == string(info.Xattr[labelName]))
}

// compareNewCluster checks that a second cluster, which starts empty on the same store, has the trees and the attributes of the model.
func (w *world) compareNewCluster() {
	time.Sleep(time.Minute) // for listings that lag
	first := w.actors[0]
	unstored, err := first.fs.Unstored(first.ctx, "/")
	if err != nil || unstored.Links > 0 || unstored.Attributes > 0 && w.plan.keepsAttributes() && !w.refused && !w.plan.Outsider {
		w.fail("the store lacks %v: %v", unstored, err)
	}
	cluster := rolestest.Start(w.t, rolestest.Options{
		Simulated: true, Masters: 1, Workers: 1, Root: "mem://store", BlockSize: 1 << 20, WorkerTimeout: time.Minute,
		OpenUFS: func(string, map[string]string) (ufs.UFS, string, error) { return w.open(), "mem", nil },
	})
	second := &actor{w: w, name: "the new cluster", ctx: w.t.Context()}
	second.fs = cluster.ClientOn(0, func(c *client.Config) { c.Node, c.NoShortCircuit = "", true })
	if w.plan.Seed%2 == 0 {
		if _, err := second.fs.LoadTree(second.ctx, "/", client.StatOptions{}); err != nil {
			w.fail("the new cluster cannot load the tree: %v", err)
		}
	}
	for _, in := range w.areas {
		if err := second.compare(in, client.StatOptions{}); err != nil {
			w.fail("in the new cluster %v", err)
		}
		if in.exact && !w.refused && w.plan.keepsAttributes() {
			w.compareAttributes(in, first, second)
		}
	}
}

func (w *world) compareAttributes(in *area, first, second *actor) {
	for _, got := range second.walk(in, in.name, client.StatOptions{}) {
		name := got.Path[1:]
		want := first.stat(in, name)
		w.locked(func() {
			w.counts["attributes compared"]++
			if v := w.versions[in.tree[name]]; v != nil && !v.attributes.holdFor(got) {
				w.complain("%s should have %+v, and has %o %v %q in the new cluster", name, v.attributes, got.Mode, got.Modified, got.Xattr)
			}
			if got.Mode != want.Mode || !maps.EqualFunc(got.Xattr, want.Xattr, bytes.Equal) {
				w.complain("%s has %o %q, and %o %q in the new cluster", name, want.Mode, want.Xattr, got.Mode, got.Xattr)
			}
		})
	}
}

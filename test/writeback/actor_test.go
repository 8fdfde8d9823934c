package writeback

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"goosefs/internal/client"
	"goosefs/ufs"
)

// actor is a client, and the program that uses it.
type actor struct {
	w      *world
	name   string
	fs     *client.FS
	ctx    context.Context
	kind   client.WriteType
	r      *rand.Rand
	series *series
	mount  *mount // nil until it is needed

	harm *harm // of the call under way; guarded by the world's lock
}

func (w *world) newActor(i int, kind client.WriteType) *actor {
	ctx := client.WithDefaultWriteType(w.t.Context(), kind)
	fs := w.cluster.ClientOn(0, func(c *client.Config) { c.Node, c.NoShortCircuit, c.RetryFor = "", true, 5*time.Minute })
	return &actor{w: w, name: fmt.Sprint("c", i), fs: fs, ctx: ctx, kind: kind, r: random(w.plan.Seed, 10+i)}
}

func (a *actor) work() {
	w := a.w
	// A run keeps to few areas, so that calls meet.
	r := random(w.plan.Seed, 3)
	places := []string{oneOf(r, "a", "a", "jobs"), oneOf(r, "a", "b", "jobs", "y")}
	if w.plan.Outsider {
		places = append(places[:r.IntN(3)], "x", oneOf(r, "x", "y"))
	}
	for range w.plan.Steps {
		if w.failed() {
			return
		}
		a.pause()
		in := w.areaOf(oneOf(a.r, places...))
		leave := in.enter()
		if in.name == "jobs" {
			oneOf(a.r, a.checkpoint, a.checkpoint, a.workOnJob)(in)
		} else {
			a.step(in)
		}
		leave()
	}
}

// pause is mostly short: programs work in bursts.
func (a *actor) pause() {
	if chance(a.r, 2) {
		time.Sleep(upTo(a.r, a.w.plan.Pause))
	}
}

// step does one thing that programs do.
func (a *actor) step(in *area) {
	file, dir := a.existing(in, content.isFile), a.existing(in, isDir)
	kinds := 100
	if a.w.plan.keepsAttributes() {
		kinds += 35
	}
	switch n := a.r.IntN(kinds); {
	case n >= 115:
		a.setAttribute(in, oneOf(a.r, file, file, dir))
	case n >= 100:
		a.link(in, file)
	case n < 14:
		a.write(in, a.fresh(in, "f", "g", "h"))
	case n < 28:
		a.write(in, file)
	case n < 36:
		a.do(in, change{verb: mkdir, name: a.fresh(in, "d", "e", "d", "e", "f")})
	case n < 48:
		a.do(in, change{verb: oneOf(a.r, rename, replace, replace), from: file, name: a.fresh(in, "f", "g", "h", "d")})
	case n < 58:
		a.do(in, change{verb: oneOf(a.r, rename, replace), from: dir, name: a.fresh(in, "d", "e", "k")})
	case n < 66:
		a.do(in, change{verb: remove, name: oneOf(a.r, file, file, dir)})
	case n < 71:
		a.do(in, change{verb: removeAll, name: dir})
	case n < 76: // an editor saves
		_ = a.write(in, file+"~") && a.do(in, change{verb: replace, from: file + "~", name: file})
	case n < 80: // a log is rotated
		_ = a.do(in, change{verb: replace, from: file, name: ufs.Parent(file) + "/h"}) && a.write(in, file)
	case n < 84:
		a.setAttribute(in, oneOf(a.r, file, file, dir))
	case n < 91:
		a.read(in, file)
	case n < 97:
		a.list(in, ufs.Parent(file), client.StatOptions{Sync: chance(a.r, 2)})
	default:
		a.operate(in)
	}
}

// existing is a name below the top of an area that has such content, if one is known.
func (a *actor) existing(in *area, such func(content) bool) string {
	var names []string
	a.w.locked(func() {
		if names = in.tree.names(in.name, such); !in.exact {
			names = append(names, a.w.store.names(in.name, such)...)
		}
	})
	if names = slices.DeleteFunc(names, func(name string) bool { return name == in.name }); len(names) == 0 {
		return in.name + "/" + oneOf(a.r, "f", "d")
	}
	return oneOf(a.r, names...)
}

// fresh is a name in a directory that is known. It may be taken.
func (a *actor) fresh(in *area, bases ...string) string {
	dir := a.existing(in, isDir)
	if chance(a.r, 2) || strings.Count(dir, "/") > 2 {
		dir = in.name
	}
	return dir + "/" + oneOf(a.r, bases...)
}

// write writes a file in one of the ways that mounts and other clients have.
func (a *actor) write(in *area, name string) bool {
	if a.w.plan.Uploads && !chance(a.r, 4) {
		return a.upload(in, name)
	}
	length := small
	switch n := a.r.IntN(40); {
	case n < 2:
		length = large
	case n < 6:
		length = medium
	case n < 8 && in.name != "jobs":
		length = 0
	}
	return a.writeOf(in, name, length)
}

func (a *actor) writeOf(in *area, name string, length int) bool {
	c := change{verb: write, name: name}
	a.w.locked(func() { c.content = a.w.newVersion(length) })
	data := bytesOf(c.content, length)
	h := a.lookUp(in, c)
	p := client.Publication{Path: "/" + name, Default: a.kind}
	switch way := a.r.IntN(6); {
	case h.target.ID != 0 && way < 4:
		p.Over, p.Replaces = client.OverThisFile, h.target.ID
	case h.target.ID != 0 || way == 0:
		p.Over = client.OverAnyFile
	case way == 1:
		c.verb = create
		return a.call(in, c, h, " as a stream", func() error { return a.w.despiteOutages(func() error { return a.stream(name, data) }) })
	case way == 2 && length > 0: // the file has its name from the open on
		var made client.Info
		opened := a.call(in, change{verb: create, name: name, content: empty}, h, ", unfinished", func() (err error) {
			made, err = a.publish(client.Publication{Path: p.Path, Default: a.kind, Unfinished: true}, nil)
			return err
		})
		if !opened {
			return false
		}
		a.pause()
		p.Over, p.Replaces = client.OverThisFile, made.ID
	default:
		c.verb = create
	}
	return a.call(in, c, h, fmt.Sprintf(" of %d bytes", length), func() error {
		return a.w.despiteOutages(func() error {
			_, err := a.publish(p, data)
			return err
		})
	})
}

func (a *actor) publish(p client.Publication, data []byte) (_ client.Info, err error) {
	if p.Written, err = a.fs.Reserve(a.ctx); err != nil {
		return client.Info{}, err
	}
	p.Written.Path, p.Written.Length = p.Path, int64(len(data))
	if a.fs.TakesContent(p.Written.Length) {
		p.Content = data
		if info, err := a.fs.Publish(a.ctx, p); !errors.Is(err, errors.ErrUnsupported) {
			return info, err
		}
		p.Content = nil
	}
	if len(data) > 0 {
		to := a.fs.Fill(a.ctx, p.Written, client.AsyncThrough)
		if _, err := to.Write(data); err != nil {
			to.Cancel()
			return client.Info{}, err
		}
		if err := to.Finish(); err != nil {
			return client.Info{}, err
		}
	}
	return a.fs.Publish(a.ctx, p)
}

func (a *actor) stream(name string, data []byte) error {
	to, err := a.fs.CreateFile(a.ctx, "/"+name, client.CreateOptions{Type: a.kind})
	if err != nil {
		return err
	}
	if _, err := to.Write(data); err != nil {
		to.Cancel()
		return err
	}
	return to.Close()
}

// do makes a change that writes no bytes.
func (a *actor) do(in *area, c change) bool {
	return c.from != c.name && a.doSeen(in, c, a.lookUp(in, c), "")
}

// doSeen is do for a client that has looked at the name already.
func (a *actor) doSeen(in *area, c change, h *harm, how string) bool {
	return a.call(in, c, h, how, func() error {
		switch from, path := "/"+c.from, "/"+c.name; c.verb {
		case mkdir:
			return a.fs.Mkdir(a.ctx, path, client.MkdirOptions{})
		case rename:
			return a.fs.Rename(a.ctx, from, path)
		case replace:
			return a.fs.Replace(a.ctx, from, path)
		default:
			return a.fs.Remove(a.ctx, path, client.RemoveOptions{Recursive: c.verb == removeAll})
		}
	})
}

// mayFail says whether a call may fail that a file system allows.
func (a *actor) mayFail() bool { return a.kind != client.AsyncThrough && a.w.plan.troubled() }

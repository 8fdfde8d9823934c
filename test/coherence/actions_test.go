package coherence

import (
	"cmp"
	"errors"
	"math/rand/v2"
	"path"
	"slices"
	"strings"
	"syscall"
	"time"

	"goosefs/fuse/draft"
	"goosefs/internal/client"
)

// actor is a program on one mount.
type actor struct {
	*world
	m      *mount
	slot   int
	random *rand.Rand
}

// done records the outcome of an action. Its paths are from the last round, so other actions may have changed them.
func (a actor) done(what, at string, err error) {
	a.note("%s: %s %s: %v", a.m.host, what, at, err)
	if err == nil {
		a.count(what)
	} else if !slices.ContainsFunc([]error{syscall.ENOENT, syscall.EINVAL}, func(e error) bool { return errors.Is(err, e) }) {
		a.fail("%s: %s %s: %v", a.m.host, what, at, err)
	}
}

func (a actor) read() {
	for range 1 + a.random.IntN(2) {
		dir := a.pick(a.random, true, a.m)
		switch kind := a.random.IntN(6); kind {
		case 0:
			a.m.list(a.ctx, dir)
			a.done("list", dir, nil)
		default:
			at := []string{dir, dir + "/next", cmp.Or(a.pick(a.random, false, a.m), dir)}[min(kind-1, 2)]
			_, err := a.m.lookup(a.ctx, at)
			a.done("lookup", at, err)
		}
	}
}

func (w *world) createIn(m *mount, dir string) error {
	slots := strings.Repeat("-", slotSize*4)
	number, err := m.put(w.ctx, dir+"/"+w.newName(), slots)
	if err == nil {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.files[number] = &model{slots: []byte(slots)}
	}
	return err
}

func (a actor) change() {
	dir, file := a.pick(a.random, true, a.m), a.pick(a.random, false, a.m)
	switch kind := a.random.IntN(12); {
	case kind < 1:
		err := a.m.fs.Mkdir(a.ctx, dir+"/next", client.MkdirOptions{})
		a.m.changed(0, dir+"/next")
		if !errors.Is(err, syscall.EEXIST) {
			a.done("mkdir", dir+"/next", err)
		}
	case kind < 4:
		if moved := a.pick(a.random, true, a.m); moved != a.top && path.Dir(moved) != a.top { // the roots stay
			a.rename(moved, dir)
		}
	case kind < 5 || file == "":
		a.done("create", dir, a.createIn(a.m, dir))
	case kind < 6:
		a.rename(file, dir)
	case kind < 7:
		err := a.m.fs.SetAttributes(a.ctx, file, client.Attributes{Mode: new(0o600 | a.random.Uint32N(0o100))})
		a.m.changed(a.tree[file].FileNumber(), file)
		a.done("chmod", file, err)
	default:
		a.done("write", file, a.write(file))
	}
}

func (a actor) rename(from, dir string) {
	to := dir + "/" + a.newName()
	err := a.m.fs.Rename(a.ctx, from, to)
	a.m.changed(a.tree[from].FileNumber(), from, to)
	a.done("rename", from+" "+to, err)
}

// write changes the mount's slot of a file, or appends a record.
func (a actor) write(at string) error {
	f, err := a.m.open(a.ctx, at)
	if err != nil {
		return err
	}
	text, appends := a.newName(), a.random.IntN(2) == 0
	if appends {
		_, err = f.Append([]byte(text), 0)
	} else {
		_, err = f.WriteAt([]byte(text), int64(a.slot*slotSize))
	}
	err = errors.Join(err, a.m.close(a.ctx, f))
	a.mu.Lock()
	defer a.mu.Unlock()
	switch want := a.files[f.Number()]; {
	case want == nil || err != nil:
	case appends:
		want.records = append(want.records, text)
	default:
		copy(want.slots[a.slot*slotSize:], text)
	}
	return err
}

// withPartner plays a scene of two mounts on a new file, in a directory that is never moved.
func (a actor) withPartner(other *mount) {
	dir := max(a.m.root, other.root)
	if !strings.HasPrefix(dir, min(a.m.root, other.root)) {
		return
	}
	at, began := dir+"/"+a.newName(), time.Now()
	disturbed := func() bool { return a.disturbed(a.m, began) || a.disturbed(nil, began) }
	if a.random.IntN(3) == 0 {
		a.done("removal of an open file", at, a.removeOpen(other, at, disturbed))
	} else {
		a.done("append to a prepared file", at, a.prepare(other, at, disturbed))
	}
}

func (a actor) removeOpen(other *mount, at string, disturbed func() bool) error {
	if _, err := other.put(a.ctx, at, "bytes"); err != nil {
		return err
	}
	info, err := a.m.hold(a.ctx, at, false)
	if err != nil {
		return err
	}
	defer a.m.session.Close(info.FileNumber())
	err = other.fs.Remove(a.ctx, at, client.RemoveOptions{})
	other.changed(info.FileNumber(), at)
	time.Sleep(time.Duration(a.random.IntN(2)) * 1500 * time.Millisecond) // the leader looks for closed files meanwhile
	if kept, lost := a.m.fs.Find(a.ctx, info.FileNumber()); err == nil && !disturbed() && (lost != nil || !kept.Gone) {
		a.fail("%s has lost its open file %s: %v", a.m.host, at, lost)
	}
	return err
}

// prepare has the mount create or empty a file, write a header, and keep that back while the other appends.
func (a actor) prepare(other *mount, at string, disturbed func() bool) (err error) {
	var f *draft.File
	creates := a.random.IntN(2) == 0
	if creates {
		f, err = a.m.create(a.ctx, at)
	} else if _, err = other.put(a.ctx, at, "old bytes"); err == nil {
		f, err = a.m.open(a.ctx, at)
	}
	if err != nil {
		return err
	}
	if !creates {
		err = f.Truncate(0)
	}
	_, unwritten := f.WriteAt([]byte("head"), 0)
	time.Sleep(time.Duration(a.random.IntN(2)) * 5 * time.Second) // beyond an implicit registration
	if a.random.IntN(3) == 0 {
		a.inflict(a.random, a.m)
	}
	appender, unopened := other.open(a.ctx, at)
	if err = errors.Join(err, unwritten, unopened); err == nil {
		_, err = appender.Append([]byte("tail"), 0)
		err = errors.Join(err, other.close(a.ctx, appender))
	}
	late := a.m.close(a.ctx, f)
	content, unread := a.contentOf(at)
	switch {
	case err != nil || unread != nil:
	case late == nil && content == "headtail":
	case disturbed() && !creates && errors.Is(late, syscall.ESTALE) && content == "old bytestail", disturbed() && creates && late == nil && content == "head":
		a.count("writers that came too late")
	default:
		a.fail("%s has %q; %s made it: %t, and closed it with %v", at, content, a.m.host, creates, late)
	}
	err = errors.Join(err, unread, other.fs.Remove(a.ctx, at, client.RemoveOptions{}))
	other.changed(f.Number(), at)
	return err
}

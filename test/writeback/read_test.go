package writeback

import (
	"errors"
	"io"
	"syscall"

	"goosefs/internal/client"
	"goosefs/ufs"
)

func isAbsence(err error) bool {
	return errors.Is(err, syscall.ENOENT) || errors.Is(err, syscall.ENOTDIR)
}

// stat describes a name. The id is zero if nothing is there.
func (a *actor) stat(in *area, name string) client.Info {
	info, err := a.fs.Stat(a.ctx, "/"+name, client.StatOptions{})
	a.w.locked(func() {
		if err != nil && !isAbsence(err) {
			a.w.complain("stat %s: %v", name, err)
			return
		}
		a.saw(in, name, info)
	})
	return info
}

// saw checks what a client is told of a name. It is called with the world's lock held.
func (a *actor) saw(in *area, name string, info client.Info) {
	w, want := a.w, in.tree[name]
	if v := w.outsidersOf(info.Length); v != nil && !v.shown {
		v.shown = true
		w.note("%s: is shown the outsider's #%d at %s", a.name, info.Length-outside, name)
	}
	same := (info.ID == 0) == (want == absent) && info.Dir == (want == directory)
	if want.isFile() {
		same = same && (want == empty && info.Length == 0 || want > 0 && info.Length == int64(w.versions[want].length))
	}
	if !same {
		a.differs(in, name, "is shown otherwise")
	}
}

// differs is called, with the world's lock held, if a name has not what clients have left there.
func (a *actor) differs(in *area, name, how string) {
	w, want := a.w, in.tree[name]
	switch {
	case in.exact:
		w.complain("%s should have %v, and %s to %s", name, want, how, a.name)
	case in.name == "x" && want > 0 && !w.versions[want].stored:
		w.complain("%v at %s was acknowledged and has never been in the store, and the name %s to %s", want, name, how, a.name)
	default:
		delete(in.tree, name)
	}
}

func (a *actor) contentOf(name string) (c content, err error) {
	err = a.w.despiteOutages(func() error {
		c, err = a.readOnce(name)
		return err
	})
	return c, err
}

func (a *actor) readOnce(name string) (c content, err error) {
	f, err := a.fs.Open(a.ctx, "/"+name)
	if isAbsence(err) {
		return absent, nil
	}
	if errors.Is(err, syscall.EISDIR) {
		return directory, nil
	}
	if errors.Is(err, syscall.EINVAL) {
		if info, _ := a.fs.Stat(a.ctx, "/"+name, client.StatOptions{}); info.Symlink != "" {
			a.w.locked(func() { c = a.w.identifyLink(info.Symlink) })
			return c, nil
		}
	}
	if err != nil {
		return absent, err
	}
	defer f.Close()
	data := make([]byte, f.Info().Length)
	if n, err := f.ReadAt(a.ctx, data, 0); n < len(data) || err != nil && err != io.EOF {
		return absent, err
	}
	a.w.locked(func() {
		if c = a.w.identify(data); c > 0 {
			a.w.versions[c].shown = true
		}
	})
	return c, nil
}

func (a *actor) read(in *area, name string) {
	got, err := a.contentOf(name)
	a.w.locked(func() {
		a.w.note("%s: read %s: %v, %s", a.name, name, got, outcome(err))
		switch {
		case got == garbage:
			a.w.complain("%s reads %v at %s", a.name, got, name)
		case err != nil:
			a.differs(in, name, "cannot be read ("+err.Error()+")")
		case got != in.tree[name]:
			a.differs(in, name, "gives "+got.String())
		}
	})
}

// list lists a directory, and checks that.
func (a *actor) list(in *area, dir string, o client.StatOptions) (infos []client.Info) {
	var failure error
	listed := map[string]client.Info{}
	for info, err := range a.fs.List(a.ctx, "/"+dir, o) {
		if failure = err; err == nil && info.Path != "/"+dir {
			infos, listed[info.Path[1:]] = append(infos, info), info
		}
	}
	a.w.locked(func() {
		a.w.note("%s: list %s (sync %v): %d names, %s", a.name, dir, o.Sync, len(infos), outcome(failure))
		if failure != nil && !isAbsence(failure) {
			if in.exact {
				a.w.complain("list %s: %v", dir, failure)
			}
			return
		}
		for name := range in.tree {
			if ufs.Parent(name) == dir {
				if _, is := listed[name]; !is {
					listed[name] = client.Info{}
				}
			}
		}
		for name, info := range listed {
			a.saw(in, name, info)
		}
	})
	return infos
}

// walk lists all that is below a directory.
func (a *actor) walk(in *area, dir string, o client.StatOptions) (infos []client.Info) {
	for _, info := range a.list(in, dir, o) {
		if infos = append(infos, info); info.Dir {
			infos = append(infos, a.walk(in, info.Path[1:], o)...)
		}
	}
	return infos
}

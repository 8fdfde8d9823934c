package shell

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"iter"
	"os"
	"path"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"syscall"

	"goosefs/internal/client"
	"goosefs/internal/host"
	"goosefs/internal/rights"
	"goosefs/roles/cmdline"

	"github.com/urfave/cli/v2"
)

func copyToLocalVerb() verb {
	return verb{
		name: "copyToLocal", args: "[--buffersize <bytes>] <src> <localDst>",
		summary: "copy a file, or a directory and everything in it, to a local file system",
		about: "If localDst is a directory, the copy goes into it. Otherwise localDst is the name of the copy. A file appears only when it is complete, " +
			"and replaces an existing file.",
		examples: []string{"goosefs fs copyToLocal /data/a.tar.gz /tmp/", "goosefs fs copyToLocal /data ./data"},
		flags: func() []cli.Flag {
			return []cli.Flag{bufferFlag()}
		},
		min: 2, max: 2,
		run: runCopyToLocal,
	}
}

func runCopyToLocal(ctx context.Context, s *session) error {
	buffer, err := s.buffer()
	if err != nil {
		return err
	}
	c, err := s.cluster()
	if err != nil {
		return err
	}
	sources, err := expand(ctx, c, s.arg(0))
	if err != nil {
		return err
	}
	target := strings.TrimPrefix(s.arg(1), "file://")
	into := len(sources) > 1
	if stat, err := os.Stat(target); err == nil && stat.IsDir() {
		into = true
	} else if into {
		return faultf("copy", target, syscall.ENOTDIR, "%s must be a directory to hold %d copies", target, len(sources))
	}
	if above := filepath.Dir(target); !into {
		if _, err := os.Stat(above); os.IsNotExist(err) {
			return faultf("copy", target, syscall.ENOENT, "There is no local folder %s: make it first", above)
		}
	}
	return s.forAll(sources, func(source string) error { return copyTree(ctx, s, c, source, target, into, buffer) })
}

// copyTree copies what is at source to the local path target or, if into says so, to its name in there.
func copyTree(ctx context.Context, s *session, c cluster, source, target string, into bool, buffer int) error {
	top, err := c.Stat(ctx, source, client.StatOptions{})
	if err != nil {
		return err
	}
	if into && source != "/" {
		if !filepath.IsLocal(top.Name) {
			return notLocal(source)
		}
		target = filepath.Join(target, top.Name)
	}
	var total totals
	if s.watched {
		if total, err = countTree(ctx, s, source, client.StatOptions{}); err != nil {
			return err
		}
	}
	m := s.startMeter("Copying "+cmdline.Shown(source), total.bytes, inBytes)
	var failures []error
	err = inParallel(ctx, copies(ctx, c, localCopy{top, target, rights.Copying{Umask: s.env.umask()}, new(localRights)}),
		func(ctx context.Context, x localCopy) error { return x.make(ctx, c, buffer, m) },
		func(x localCopy, err error) error {
			switch {
			case stops(err):
				return err
			case err != nil:
				failures = append(failures, err)
				return nil
			case x.from.Dir, m != nil && s.toPerson:
				return nil
			}
			return s.sayf("Copied %s to %s\n", s.name(x.from.Path), s.name(x.to))
		})
	m.stop(err == nil && len(failures) == 0)
	if m != nil && s.toPerson && err == nil && len(failures) == 0 {
		s.sayf("Copied %s to %s\n", s.name(source), s.name(target))
	}
	s.reportAll(failures)
	return err
}

// localCopy is a file or directory and where its copy goes.
type localCopy struct {
	from client.Info
	to   string
	rule rights.Copying
	host *localRights
}

// copies yields all there is to copy. Local directories are made on the way, so that they are there before what is in
// them. Names of the namespace that would lead elsewhere locally end it.
func copies(ctx context.Context, c cluster, top localCopy) iter.Seq2[localCopy, error] {
	return func(yield func(localCopy, error) bool) {
		if !top.from.Dir {
			yield(top, nil)
			return
		}
		rule, err := top.makeDir()
		if err != nil {
			yield(localCopy{}, err)
			return
		}
		inside := map[string]rights.Copying{top.from.Path: rule} // by the path of an original
		for info, err := range tree(ctx, c, top.from.Path, client.StatOptions{}) {
			if err != nil {
				yield(localCopy{}, err)
				return
			}
			below := strings.TrimPrefix(strings.TrimPrefix(info.Path, top.from.Path), "/")
			x := localCopy{info, filepath.Join(top.to, below), inside[path.Dir(info.Path)], top.host}
			switch {
			case !filepath.IsLocal(below) || filepath.Clean(below) != below:
				err = notLocal(info.Path)
			case info.Dir:
				inside[info.Path], err = x.makeDir()
			}
			if !yield(x, err) || err != nil {
				return
			}
		}
	}
}

func notLocal(path string) error {
	return faultf("copy", path, syscall.EINVAL, "%q was not copied: its name is not valid in a local file system", path)
}

// makeDir takes an existing directory for made. It returns the rule for what is copied into it.
func (x localCopy) makeDir() (rights.Copying, error) {
	original := x.from.Rights()
	err := syscall.Mkdir(x.to, x.rule.First(original))
	if err == nil {
		var made *os.File
		if made, err = os.OpenFile(x.to, os.O_RDONLY|syscall.O_NOFOLLOW|syscall.O_DIRECTORY, 0); err != nil {
			return x.rule, err
		}
		err = errors.Join(x.host.widen(made, x.rule, original), made.Close())
	}
	if err != nil && err != syscall.EEXIST {
		return x.rule, &fs.PathError{Op: "mkdir", Path: x.to, Err: err}
	}
	stat, err := os.Stat(x.to)
	if err != nil {
		return x.rule, err
	}
	if !stat.IsDir() {
		return x.rule, &fs.PathError{Op: "mkdir", Path: x.to, Err: syscall.ENOTDIR}
	}
	return x.rule.Into(original, x.host.of(x.to, stat)), nil
}

// make writes the copy under another name and renames it when it is whole.
func (x localCopy) make(ctx context.Context, c cluster, buffer int, m *meter) error {
	if x.from.Dir {
		return nil
	}
	part := filepath.Join(filepath.Dir(x.to), ".goosefs-"+rand.Text())
	err := x.fill(ctx, c, part, buffer, m)
	if err == nil {
		err = os.Rename(part, x.to)
	}
	if err == nil {
		return nil
	}
	os.Remove(part)
	// The errors of the local file system name a file that the user never heard of.
	var local *fs.PathError
	var renaming *os.LinkError
	if errors.As(err, &renaming) || errors.As(err, &local) && local.Path == part {
		err = &fs.PathError{Op: "write", Path: x.to, Err: errnoOf(err)}
	}
	return fmt.Errorf("%s was not copied: %w", x.from.Path, err)
}

// fill writes what is in the file to the local path part, which must not exist. A file that it will replace limits its mode too.
func (x localCopy) fill(ctx context.Context, c cluster, part string, buffer int, m *meter) error {
	return withFile(ctx, c, x.from.Path, func(f file) error {
		rule, original := x.rule, f.Info().Rights()
		if old, err := os.Stat(x.to); err == nil {
			rule.Umask |= 0o077 &^ x.host.of(x.to, old).ModeWithoutACL()
		}
		local, err := os.OpenFile(part, os.O_WRONLY|os.O_CREATE|os.O_EXCL, fs.FileMode(rule.First(original)))
		if err != nil {
			return err
		}
		if err = x.host.widen(local, rule, original); err == nil {
			err = copyRange(ctx, &metered{local, m}, f, 0, f.Info().Length, buffer)
		}
		if err = cmp.Or(err, local.Close()); err != nil {
			os.Remove(part) // another version may be tried
		}
		return err
	})
}

// metered tells a meter of what is written.
type metered struct {
	file  *os.File
	meter *meter
}

func (w *metered) Write(p []byte) (int, error) {
	n, err := w.file.Write(p)
	w.meter.add(int64(n))
	return n, err
}

// localRights tells who may use the files of this host. It remembers the names of groups.
type localRights struct{ groups sync.Map }

func (l *localRights) of(path string, info fs.FileInfo) rights.File {
	stat := info.Sys().(*syscall.Stat_t)
	group, known := l.groups.Load(stat.Gid)
	if !known {
		number := strconv.FormatUint(uint64(stat.Gid), 10)
		group = number
		if name, err := host.GroupName(number); err == nil {
			group = name
		}
		l.groups.Store(stat.Gid, group)
	}
	return rights.File{Dir: info.IsDir(), Mode: stat.Mode & 0o7777, Group: group.(string), ACL: rights.HostACL(path)}
}

// widen gives a new local copy its final mode.
func (l *localRights) widen(made *os.File, rule rights.Copying, original rights.File) error {
	if !rule.MayWiden(original) {
		return nil
	}
	info, err := made.Stat()
	if err != nil {
		return err
	}
	is := l.of(made.Name(), info)
	if mode := rule.Final(original, is); mode != is.Mode {
		_ = syscall.Fchmod(int(made.Fd()), mode) // some file systems have no modes
	}
	return nil
}

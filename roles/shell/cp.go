package shell

import (
	"context"
	"errors"
	"io/fs"
	"iter"
	"os"
	"path"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"goosefs/internal/client"
	"goosefs/internal/rights"
	"goosefs/internal/wire"

	"github.com/urfave/cli/v2"
)

func cpVerb() verb {
	return verb{
		name: "cp", args: "[-R] [-p] [--thread <n>] [--buffersize <bytes>] <src> <dst>",
		summary: "copy a file or, with -R, a directory and everything in it",
		about: "If dst is a directory, the copy goes into it. Otherwise dst is the name of the copy and must not exist. A path that begins with file:// is local. " +
			"A copy has the mode of its original less the umask, and is never more open.",
		examples: []string{"goosefs fs cp /data/a /data/b", "goosefs fs cp -R /data /backup", "goosefs fs cp file:///tmp/a /data/"},
		flags: func() []cli.Flag {
			return []cli.Flag{
				toggle("R", "copy directories, too"),
				&cli.BoolFlag{Name: "p", Aliases: []string{"preserve"}, Usage: "give copies the mode and ACLs of their originals, and the owner and group as far as you may", DisableDefaultText: true},
				&cli.IntFlag{Name: "thread", Usage: "number of files to copy in parallel", Value: parallel},
				bufferFlag(),
			}
		},
		min: 2, max: 2,
		run: runCp,
	}
}

func runCp(ctx context.Context, s *session) error {
	w, err := s.writing()
	if err != nil {
		return err
	}
	if _, err := s.threads("--thread"); err != nil {
		return err
	}
	switch from, to := strings.HasPrefix(s.arg(0), "file:"), strings.HasPrefix(s.arg(1), "file:"); {
	case from && to:
		return usagef("both paths are local: use cp")
	case from:
		return runCopyFromLocal(ctx, s)
	case to:
		return runCopyToLocal(ctx, s)
	}
	c, err := s.cluster()
	if err != nil {
		return err
	}
	sources, err := expand(ctx, c, s.arg(0))
	if err != nil {
		return err
	}
	if dst, err := cleanPath(s.arg(1)); err != nil {
		return err
	} else if info, err := c.Stat(ctx, dst, client.StatOptions{}); len(sources) > 1 && (err != nil || !info.Dir) {
		return faultf("copy", dst, syscall.ENOTDIR, "%s must be a directory to hold %d copies", dst, len(sources))
	}
	return s.forAll(sources, func(source string) error { return copyWithin(ctx, s, c, source, w) })
}

// copyWithin copies what is at source to the second argument.
func copyWithin(ctx context.Context, s *session, c cluster, source string, w writing) error {
	top, err := c.Stat(ctx, source, client.StatOptions{})
	if err != nil {
		return err
	}
	if top.Dir && !s.flags.Bool("R") {
		return faultf("copy", source, syscall.EISDIR, `%s is a directory, to copy it please use "cp -R <src> <dst>"`, source)
	}
	target, err := targetOf(ctx, c, s.arg(1), top.Name)
	if err != nil {
		return err
	}
	if top.Dir && (target == source || strings.HasPrefix(target, strings.TrimSuffix(source, "/")+"/")) {
		return faultf("copy", source, syscall.EINVAL, "%s cannot be copied into itself, to %s", source, target)
	}
	rule, err := s.copying()
	if err != nil {
		return err
	}
	var failures []error
	var dirs []clusterCopy
	err = inParallelOf(ctx, s.flags.Int("thread"), clusterCopies(ctx, c, top, target, rule),
		func(ctx context.Context, x clusterCopy) error {
			if x.from.Dir {
				return nil
			}
			err := x.make(ctx, c, w)
			if err == nil && s.flags.Bool("p") {
				err = x.preserve(ctx, c)
			}
			return err
		},
		func(x clusterCopy, err error) error {
			switch {
			case stops(err):
				return err
			case err != nil:
				failures = append(failures, err)
				return nil
			case x.from.Dir:
				dirs = append(dirs, x)
				return nil
			}
			return s.sayf("Copied %s to %s\n", s.name(x.from.Path), s.name(x.to))
		})
	for _, x := range slices.Backward(dirs) { // a directory may bar the way to those in it
		if err == nil && s.flags.Bool("p") {
			err = x.preserve(ctx, c)
		}
	}
	s.reportAll(failures)
	return err
}

// clusterCopy is a file or directory of the cluster, and the path that its copy has.
type clusterCopy struct {
	from client.Info
	to   string
	rule rights.Copying
}

// clusterCopies yields all there is to copy. Directories are made on the way.
func clusterCopies(ctx context.Context, c cluster, top client.Info, target string, rule rights.Copying) iter.Seq2[clusterCopy, error] {
	return func(yield func(clusterCopy, error) bool) {
		inside := map[string]rights.Copying{} // by the path of an original
		visit := func(x clusterCopy, err error) bool {
			if err == nil && x.from.Dir {
				inside[x.from.Path], err = copyDirectory(ctx, c, x.to, x.rule, x.from.Rights())
			}
			return yield(x, err) && err == nil
		}
		if !visit(clusterCopy{top, target, rule}, nil) || !top.Dir {
			return
		}
		for info, err := range tree(ctx, c, top.Path, client.StatOptions{}) {
			to := join(target, strings.TrimPrefix(strings.TrimPrefix(info.Path, top.Path), "/"))
			if !visit(clusterCopy{info, to, inside[path.Dir(info.Path)]}, err) {
				return
			}
		}
	}
}

// make copies one file.
func (x clusterCopy) make(ctx context.Context, c cluster, w writing) error {
	return withFile(ctx, c, x.from.Path, func(from file) error {
		return w.fillCopy(ctx, c, x.to, x.rule, from.Info().Rights(), func(to newFile) error {
			return copyRange(ctx, to, from, 0, from.Info().Length, w.buffer)
		})
	})
}

// preserve gives a copy the rights of its original, unless more users can reach it.
func (x clusterCopy) preserve(ctx context.Context, c cluster) error {
	like, err := c.Stat(ctx, x.from.Path, client.StatOptions{})
	if err != nil {
		return err
	}
	if x.rule.Exposed {
		like.Mode, like.ACL = like.Mode&^0o077, nil
	}
	return giveRights(wire.WithLinkScope(ctx, x.to), c, like, x.to)
}

// processUmask reads the umask without changing it. Without /proc it is the strictest.
func processUmask() uint32 {
	status, _ := os.ReadFile("/proc/self/status")
	_, rest, _ := strings.Cut(string(status), "\nUmask:\t")
	line, _, _ := strings.Cut(rest, "\n")
	umask, err := strconv.ParseUint(line, 8, 32)
	if err != nil {
		return 0o077
	}
	return uint32(umask)
}

// copying is the rule for copies in the cluster. The umasks of the process and of the configuration both apply.
func (s *session) copying() (rights.Copying, error) {
	c, err := s.conf()
	if err != nil {
		return rights.Copying{}, err
	}
	return rights.Copying{Umask: s.env.umask() | uint32(c.Mode("goosefs.security.authorization.permission.umask"))}, nil
}

// fillCopy is [writing.fill] for the copy of an original.
func (w writing) fillCopy(ctx context.Context, c cluster, path string, rule rights.Copying, original rights.File, fill func(newFile) error) error {
	err := w.fill(ctx, c, path, rule.First(original), fill)
	if err == nil && rule.MayWiden(original) {
		_, err = widen(ctx, c, path, rule, original)
	}
	return err
}

// widen gives a new copy its final mode, and returns its rights.
func widen(ctx context.Context, c cluster, path string, rule rights.Copying, original rights.File) (rights.File, error) {
	info, err := c.Stat(ctx, path, client.StatOptions{})
	made := info.Rights()
	if made.Mode = rule.Final(original, made); err == nil && made.Mode != info.Mode {
		err = c.SetAttributes(ctx, path, client.Attributes{Mode: &made.Mode})
	}
	return made, err
}

// copyDirectory makes the copy of a directory, unless there is a directory already. It returns the rule for what is copied into it.
func copyDirectory(ctx context.Context, c cluster, path string, rule rights.Copying, original rights.File) (rights.Copying, error) {
	o := client.MkdirOptions{Recursive: true, Mode: rule.First(original)}
	target, err := rights.File{Mode: o.Mode}, c.Mkdir(ctx, path, o)
	switch {
	case err == nil && rule.MayWiden(original):
		target, err = widen(ctx, c, path, rule, original)
	case errors.Is(err, fs.ErrExist), errors.Is(err, fs.ErrPermission):
		var info client.Info
		o.AllowExists = true
		if err = c.Mkdir(ctx, path, o); err == nil {
			info, err = c.Stat(ctx, path, client.StatOptions{})
		}
		target = info.Rights()
	}
	return rule.Into(original, target), err
}

// giveRights gives a path the mode and the access control lists of another entry, and its owner and group as far as the user may. With
// another group it gets only the mode of a copy.
func giveRights(ctx context.Context, c cluster, like client.Info, to string) error {
	is, err := c.Stat(ctx, to, client.StatOptions{})
	if err != nil || sameRights(&is, &like) {
		return err
	}
	if is.Owner != like.Owner || is.Group != like.Group {
		if err = c.SetAttributes(ctx, to, client.Attributes{Owner: &like.Owner, Group: &like.Group}); errors.Is(err, fs.ErrPermission) {
			like.Mode &^= syscall.S_ISUID // it would run as another user
			if err = c.SetAttributes(ctx, to, client.Attributes{Group: &like.Group}); errors.Is(err, fs.ErrPermission) {
				like.Mode, like.ACL, like.DefaultACL, err = like.Rights().ModeFor(rights.File{})&^syscall.S_ISGID, nil, nil, nil
			}
		}
	}
	if err != nil || like.Symlink != "" {
		return err
	}
	if len(is.DefaultACL) > 0 && len(like.DefaultACL) == 0 {
		err = c.SetACL(ctx, to, client.ACLRemoveDefault, nil, false)
	}
	if err == nil && !sameACLs(&is, &like) { // in one step, so that nobody gets in meanwhile
		err = c.SetACL(ctx, to, client.ACLReplace, slices.Concat(aclOf(like), like.DefaultACL), false)
	}
	if err == nil && (is.Mode != like.Mode || !sameACLs(&is, &like)) {
		err = c.SetAttributes(ctx, to, client.Attributes{Mode: &like.Mode})
	}
	return err
}

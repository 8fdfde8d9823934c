package shell

import (
	"context"
	"io/fs"
	"iter"
	"os"
	"path"
	"path/filepath"
	"strings"
	"syscall"

	"goosefs/internal/client"
	"goosefs/internal/rights"

	"github.com/urfave/cli/v2"
)

func copyFromLocalVerb() verb {
	return verb{
		name: "copyFromLocal", args: "[--thread <n>] [--buffersize <bytes>] <localSrc> <dst>",
		summary: "copy a local file, or a directory and everything in it, into the cluster",
		about: "If dst is a directory, the copy goes into it. Otherwise dst is the name of the copy and must not exist. An incomplete copy is removed. " +
			"The write type comes from -Dgoosefs.user.file.writetype.default on the command line, then from the policy of the namespace, then from that property in the configuration.",
		examples: []string{"goosefs fs copyFromLocal /tmp/a.tar.gz /data/", "goosefs fs copyFromLocal ./data /data"},
		flags: func() []cli.Flag {
			return []cli.Flag{
				bufferFlag(),
				&cli.IntFlag{Name: "thread", Usage: "number of files to copy in parallel", Value: parallel},
			}
		},
		min: 2, max: 2,
		run: runCopyFromLocal,
	}
}

func runCopyFromLocal(ctx context.Context, s *session) error {
	w, err := s.writing()
	if err != nil {
		return err
	}
	threads, err := s.threads("--thread")
	if err != nil {
		return err
	}
	c, err := s.cluster()
	if err != nil {
		return err
	}
	source := filepath.Clean(strings.TrimPrefix(s.arg(0), "file://"))
	top, err := os.Stat(source)
	if os.IsNotExist(err) {
		return faultf("copy", source, syscall.ENOENT, "There is no local file %s. The local file comes first, then the path in the cluster.", source)
	}
	if err != nil {
		return err
	}
	named, err := filepath.Abs(source) // "." has a name, too
	if err != nil {
		return err
	}
	target, err := targetOf(ctx, c, s.arg(1), filepath.Base(named))
	if err != nil {
		return err
	}
	rule, err := s.copying()
	if err != nil {
		return err
	}
	var failures []error
	host := new(localRights)
	err = inParallelOf(ctx, threads, uploads(ctx, c, host, upload{source, target, rule}, top),
		func(ctx context.Context, x upload) error { return x.make(ctx, c, host, w) },
		func(x upload, err error) error {
			switch {
			case stops(err):
				return err
			case err != nil:
				failures = append(failures, err)
				return nil
			}
			return s.sayf("Copied %s to %s\n", s.name(x.from), s.name(x.to))
		})
	s.reportAll(failures)
	if err != nil {
		return err
	}
	return s.result()
}

// targetOf is the path that a copy has: in dst, under the source's name, if dst is a directory.
func targetOf(ctx context.Context, c cluster, dst, name string) (string, error) {
	p, err := cleanPath(dst)
	if err != nil {
		return "", err
	}
	info, err := c.Stat(ctx, p, client.StatOptions{})
	switch {
	case isNotExist(err):
		return p, nil
	case err != nil:
		return "", err
	case info.Dir:
		return join(p, name), nil
	}
	return "", faultf("copy", p, syscall.EEXIST, "%s already exists", p)
}

// upload is a local file and the path that its copy has.
type upload struct {
	from, to string
	rule     rights.Copying
}

// uploads yields the local files that there are to copy. Directories are made on the way, so that they are there before what
// is in them. What is neither is an error.
func uploads(ctx context.Context, c cluster, host *localRights, all upload, top fs.FileInfo) iter.Seq2[upload, error] {
	return func(yield func(upload, error) bool) {
		if !top.IsDir() {
			yield(all, nil)
			return
		}
		inside := map[string]rights.Copying{} // by the path of an original
		err := filepath.WalkDir(all.from, func(p string, d fs.DirEntry, err error) error {
			if err != nil {
				return err
			}
			below, err := filepath.Rel(all.from, p)
			if err != nil {
				return err
			}
			to, rule := path.Join(all.to, filepath.ToSlash(below)), all.rule
			if p != all.from {
				rule = inside[filepath.Dir(p)]
			}
			if d.IsDir() {
				info, err := d.Info()
				if err == nil {
					inside[p], err = copyDirectory(ctx, c, to, rule, host.of(p, info))
				}
				return err
			}
			if !yield(upload{p, to, rule}, nil) {
				return fs.SkipAll
			}
			return ctx.Err()
		})
		if err != nil {
			yield(upload{}, err)
		}
	}
}

// make copies one file.
func (x upload) make(ctx context.Context, c cluster, host *localRights, w writing) error {
	local, err := os.Open(x.from)
	if err != nil {
		return err
	}
	defer local.Close()
	stat, err := local.Stat()
	if err != nil {
		return err
	}
	if !stat.Mode().IsRegular() {
		return faultf("copy", x.from, syscall.EINVAL, "%s was not copied: it is neither a file nor a directory", x.from)
	}
	return w.fillCopy(ctx, c, x.to, x.rule, host.of(x.from, stat), func(to newFile) error {
		if writer, ok := to.(*client.Writer); ok { // so that it outlives a worker
			writer.ResendFrom(local)
		}
		return pour(to, local, w.buffer)
	})
}

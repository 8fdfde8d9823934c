package shell

import (
	"context"
	"crypto/md5"
	"encoding/hex"
	"io"
	"syscall"

	"goosefs/internal/client"
	"goosefs/internal/conf"

	"github.com/urfave/cli/v2"
)

func catVerb() verb {
	return verb{
		name: "cat", args: "<path> ...",
		summary:  "print the content of files",
		examples: []string{"goosefs fs cat /data/CHANGES.md"},
		min:      1, max: -1,
		run: func(ctx context.Context, s *session) error {
			return s.each(ctx, 0, func(path string) error {
				return s.withFile(ctx, path, func(f file) error { return copyRange(ctx, s.out, f, 0, f.Info().Length, readChunk) })
			})
		},
	}
}

func headVerb() verb {
	return verb{
		name: "head", args: "[-c number of bytes] <path> ...",
		summary:  "print the first bytes of files",
		examples: []string{"goosefs fs head -c 4KB /data/CHANGES.md"},
		flags:    bytesFlag,
		min:      1, max: -1,
		run: func(ctx context.Context, s *session) error {
			n, err := bytesWanted(s)
			if err != nil {
				return err
			}
			return s.each(ctx, 0, func(path string) error {
				return s.withFile(ctx, path, func(f file) error { return copyRange(ctx, s.out, f, 0, min(n, f.Info().Length), readChunk) })
			})
		},
	}
}

// bytesFlag is -c, of head and tail.
func bytesFlag() []cli.Flag {
	return []cli.Flag{&cli.StringFlag{Name: "c", Usage: "number of bytes, with an optional unit", Value: "1KB"}}
}

func bytesWanted(s *session) (int64, error) {
	n, err := conf.ParseSize(s.flags.String("c"))
	if err != nil {
		return 0, usagef("-c: %v", err)
	}
	return n, nil
}

func tailVerb() verb {
	return verb{
		name: "tail", args: "[-c number of bytes] <path> ...",
		summary:  "print the last bytes of files",
		examples: []string{"goosefs fs tail -c 4KB /data/CHANGES.md"},
		flags:    bytesFlag,
		min:      1, max: -1,
		run: func(ctx context.Context, s *session) error {
			n, err := bytesWanted(s)
			if err != nil {
				return err
			}
			return s.each(ctx, 0, func(path string) error {
				return s.withFile(ctx, path, func(f file) error {
					length := f.Info().Length
					return copyRange(ctx, s.out, f, max(0, length-n), length, readChunk)
				})
			})
		},
	}
}

func checksumVerb() verb {
	return verb{
		name: "checksum", args: "<path> ...",
		summary:  "print the MD5 of files",
		examples: []string{"goosefs fs checksum /data/hbase-2.6.4-bin.tar.gz"},
		flags:    onlyJSON,
		min:      1, max: -1,
		run: func(ctx context.Context, s *session) error {
			return s.each(ctx, 0, func(path string) error {
				return s.withFile(ctx, path, func(f file) error {
					sum := md5.New()
					if err := copyRange(ctx, sum, f, 0, f.Info().Length, readChunk); err != nil {
						return err
					}
					if s.wantsJSON() {
						return s.json(map[string]string{"path": path, "md5": hex.EncodeToString(sum.Sum(nil))})
					}
					return s.sayf("md5sum: %x\n\n", sum.Sum(nil))
				})
			})
		},
	}
}

// openFile opens a file for reading, and says so in GooseFS's words where the path is a directory or a link.
func openFile(ctx context.Context, c cluster, path string) (file, error) {
	info, err := c.Stat(ctx, path, client.StatOptions{})
	if err != nil {
		return nil, err
	}
	if info.Dir {
		return nil, mustBeFile("open", path)
	}
	if info.Symlink != "" {
		return nil, isLink("open", info)
	}
	return c.Open(ctx, path)
}

func mustBeFile(op, path string) error {
	return faultf(op, path, syscall.EISDIR, "Path %q must be a file.", path)
}

// isLink is the error of a command that wants a file's bytes.
func isLink(op string, i client.Info) error {
	return faultf(op, i.Path, syscall.EINVAL, "%s is a symbolic link to %s: use the path of its target", i.Path, i.Symlink)
}

// reader reads a file from off to end.
type reader struct {
	ctx      context.Context // of the reads
	f        file
	off, end int64
}

func (r *reader) Read(p []byte) (int, error) {
	if r.off >= r.end {
		return 0, io.EOF
	}
	n, err := r.f.ReadAt(r.ctx, p[:min(int64(len(p)), r.end-r.off)], r.off)
	r.off += int64(n)
	if err == io.EOF && r.off < r.end {
		// The file has the length that it was opened with: an earlier end is not to be taken for its end.
		path := r.f.Info().Path
		return n, faultf("read", path, syscall.EIO, "%s ended after %d of its %d bytes", path, r.off, r.f.Info().Length)
	}
	if err == io.EOF {
		err = nil
	}
	return n, err
}

// readChunk is how much one read asks for.
const readChunk = 1 << 20

// copyRange writes the bytes of f from off to end, a buffer of so many bytes at a time.
func copyRange(ctx context.Context, to io.Writer, f file, off, end int64, buffer int) error {
	f.WillRead(off, end-off)
	_, err := io.CopyBuffer(onlyWriter{to}, &reader{ctx: ctx, f: f, off: off, end: end}, make([]byte, buffer))
	return err
}

// onlyWriter hides a ReadFrom, which would choose a buffer of its own.
type onlyWriter struct{ io.Writer }

// staleTries is how often a file is opened anew that changed in the under file system before any of it was given out.
const staleTries = 2

// whileStale runs do, which says whether it gave bytes of the file out. If the under file system has another version of the
// file than the masters knew of, they look again, and do is run on what they found; but not if that would mix two versions.
func whileStale(ctx context.Context, c cluster, info client.Info, do func(client.Info) (gave bool, err error)) error {
	path := info.Path
	for tries := 0; ; tries++ {
		gave, err := do(info)
		if err == nil || errnoOf(err) != syscall.ESTALE {
			return err
		}
		found, looked := c.Stat(ctx, path, client.StatOptions{Sync: true}) // also for whoever tries again
		switch {
		case ctx.Err() != nil:
			return ctx.Err()
		case !gave && isNotExist(looked):
			return looked
		case isNotExist(looked):
			return faultf("read", path, syscall.ESTALE, "%s was deleted during the read: %v", path, err)
		case gave || looked != nil || tries == staleTries:
			return faultf("read", path, syscall.ESTALE, "%v; run the command again to read the new version", err)
		}
		info = found
	}
}

// withFile opens a file, does something with it, and closes it. What is done is done again, from its beginning, if the file
// turns out to have changed before a byte of it was read.
func withFile(ctx context.Context, c cluster, path string, do func(file) error) error {
	return whileStale(ctx, c, client.Info{Path: path}, func(client.Info) (bool, error) {
		opened, err := openFile(ctx, c, path)
		if err != nil {
			return false, err
		}
		defer opened.Close()
		f := &givingFile{file: opened}
		err = do(f)
		return f.gave, err
	})
}

// givingFile notes whether bytes of a file were given out.
type givingFile struct {
	file
	gave bool
}

func (f *givingFile) ReadAt(ctx context.Context, p []byte, off int64) (int, error) {
	n, err := f.file.ReadAt(ctx, p, off)
	f.gave = f.gave || n > 0
	return n, err
}

// loadFile has the workers fetch a file.
func loadFile(ctx context.Context, c cluster, info client.Info, progress func(int64)) error {
	return whileStale(ctx, c, info, func(now client.Info) (bool, error) {
		return false, c.Load(ctx, now, progress)
	})
}

func (s *session) withFile(ctx context.Context, path string, do func(file) error) error {
	c, err := s.cluster()
	if err != nil {
		return err
	}
	return withFile(ctx, c, path, do)
}

package shell

import (
	"context"
	"errors"
	"fmt"
	"io"
	"path"
	"syscall"

	"goosefs/internal/client"
	"goosefs/internal/conf"
	"goosefs/internal/wire"

	"github.com/urfave/cli/v2"
)

func mkdirVerb() verb {
	return verb{
		name: "mkdir", args: "<path> ...",
		summary:  "create directories, including missing parents",
		examples: []string{"goosefs fs mkdir /data/new /data/newer"},
		min:      1, max: -1,
		run: func(ctx context.Context, s *session) error {
			c, err := s.cluster()
			if err != nil {
				return err
			}
			return eachNew(s, func(path string) error {
				if err := c.Mkdir(ctx, path, client.MkdirOptions{Recursive: true}); err != nil {
					return err
				}
				return s.sayf("Successfully created directory %s\n", s.name(path))
			})
		},
	}
}

// eachNew is each for paths that need not exist: a star in them is a star.
func eachNew(s *session, do func(path string) error) error {
	return s.forAll(s.flags.Args().Slice(), func(arg string) error {
		path, err := cleanPath(arg)
		if err != nil {
			return err
		}
		return do(path)
	})
}

func touchVerb() verb {
	return verb{
		name: "touch", args: "<path> ...",
		summary:  "create empty files",
		examples: []string{"goosefs fs touch /data/_SUCCESS"},
		min:      1, max: -1,
		run: func(ctx context.Context, s *session) error {
			c, err := s.cluster()
			if err != nil {
				return err
			}
			w, err := s.writingBy(0)
			if err != nil {
				return err
			}
			ctx = client.WithDefaultWriteType(ctx, w.otherwise) // the client knows the type that is named
			return eachNew(s, func(path string) error {
				if err := c.Touch(ctx, path); err != nil {
					return err
				}
				return s.sayf("%s has been created\n", s.name(path))
			})
		},
	}
}

func mvVerb() verb {
	return verb{
		name: "mv", args: "<src> <dst>",
		summary:  "rename a file or directory",
		about:    "dst is the new path itself and must not exist. It lies on the same mount as src.",
		examples: []string{"goosefs fs mv /data/a.txt /data/b.txt"},
		min:      2, max: 2,
		run: func(ctx context.Context, s *session) error {
			c, err := s.cluster()
			if err != nil {
				return err
			}
			src, err := cleanPath(s.arg(0))
			if err != nil {
				return err
			}
			dst, err := cleanPath(s.arg(1))
			if err != nil {
				return err
			}
			switch err := c.Rename(wire.WithLinkScope(ctx, src), src, dst); {
			case errors.Is(err, syscall.EXDEV):
				return fmt.Errorf("%w; goosefs fs distributedMv does it", err)
			case errnoOf(err) == syscall.EEXIST:
				return fmt.Errorf("%w; name the new path itself, such as %s", err, join(dst, path.Base(src)))
			case err != nil:
				return err
			}
			return s.sayf("Renamed %s to %s\n", s.name(src), s.name(dst))
		},
	}
}

// writing is how a command writes files.
type writing struct {
	// named goes before the policy of a namespace, and otherwise comes behind it; one of the two is 0.
	named, otherwise client.WriteType
	buffer           int // bytes
}

// writeTypeProperty, given on the command line, is the type of what the command writes; in a file it is that of files for which no
// namespace has a policy.
const writeTypeProperty = "goosefs.user.file.writetype.default"

// writing reads the flags and the configuration of a command that writes files.
func (s *session) writing() (writing, error) {
	buffer, err := s.buffer()
	if err != nil {
		return writing{}, err
	}
	return s.writingBy(buffer)
}

// writingBy is writing, so many bytes at a time.
func (s *session) writingBy(buffer int) (writing, error) {
	c, err := s.conf()
	if err != nil {
		return writing{}, err
	}
	name := c.String(writeTypeProperty)
	for _, kind := range []client.WriteType{client.MustCache, client.TryCache, client.CacheThrough, client.Through, client.AsyncThrough, client.None} {
		switch {
		case kind.String() != name:
		case c.FromCommandLine(writeTypeProperty):
			return writing{named: kind, buffer: buffer}, nil
		default:
			return writing{otherwise: kind, buffer: buffer}, nil
		}
	}
	return writing{}, usagef("%s: there is no write type %s", writeTypeProperty, name)
}

// bufferFlag is of commands that copy.
func bufferFlag() cli.Flag {
	return &cli.StringFlag{Name: "buffersize", Usage: "size of the read buffer", Value: "1MB"}
}

// buffer is what bufferFlag says, in bytes.
func (s *session) buffer() (int, error) {
	size, err := conf.ParseSize(s.flags.String("buffersize"))
	if err != nil {
		return 0, usagef("--buffersize: %v", err)
	}
	if size < 1 || size > 1<<30 {
		return 0, usagef("--buffersize: %s is not between 1B and 1GB", s.flags.String("buffersize"))
	}
	return int(size), nil
}

// fill makes a new file and has it filled. The mode 0 is the default. What fails leaves nothing.
func (w writing) fill(ctx context.Context, c cluster, path string, mode uint32, fill func(newFile) error) error {
	to, err := c.Create(ctx, path, client.CreateOptions{Recursive: true, Type: w.named, Default: w.otherwise, Mode: mode})
	if err != nil {
		return err
	}
	if err = fill(to); err != nil {
		err = errors.Join(err, to.Cancel())
	} else {
		err = to.Close()
	}
	if err != nil {
		return fmt.Errorf("%s was not written: %w", path, err)
	}
	return nil
}

// pour copies all that can be read.
func pour(to io.Writer, from io.Reader, buffer int) error {
	_, err := io.CopyBuffer(onlyWriter{to}, onlyReader{from}, make([]byte, buffer))
	return err
}

// onlyReader hides a WriteTo, which would choose a buffer of its own.
type onlyReader struct{ io.Reader }

package shell

import (
	"archive/tar"
	"archive/zip"
	"compress/bzip2"
	"compress/gzip"
	"context"
	"errors"
	"io"
	"path"
	"path/filepath"
	"strings"
	"syscall"

	"goosefs/internal/client"
	"goosefs/internal/rights"

	"github.com/urfave/cli/v2"
)

func decompressVerb() verb {
	return verb{
		name: "decompress", args: "[-a] <path> [-C <target directory>]",
		summary: "unpack an archive in the cluster",
		about: "Archives are .tar, .tar.gz, .tgz, .tar.bz2, .zip, .gz and .bz2. The default target is the directory of the archive. " +
			"Files that exist are not replaced.",
		examples: []string{"goosefs fs decompress /data/a.tar.gz -C /data/a", "goosefs fs decompress -a /data"},
		flags: func() []cli.Flag {
			return []cli.Flag{
				toggle("a", "unpack all archives in the directory <path>"),
				&cli.StringFlag{Name: "C", Usage: "the `directory` to unpack into"},
			}
		},
		min: 1, max: 1,
		run: func(ctx context.Context, s *session) error {
			w, err := s.writingBy(readChunk)
			if err != nil {
				return err
			}
			c, err := s.cluster()
			if err != nil {
				return err
			}
			return s.each(ctx, 0, func(at string) error {
				if !s.flags.Bool("a") {
					return decompressArchive(ctx, s, c, w, at)
				}
				for info, err := range c.List(ctx, at, client.StatOptions{}) {
					if err == nil && !info.Dir && isArchive(info.Name) {
						err = decompressArchive(ctx, s, c, w, info.Path)
					}
					if err != nil {
						return err
					}
				}
				return nil
			})
		},
	}
}

func isArchive(name string) bool {
	for _, suffix := range []string{".tar", ".tgz", ".gz", ".tbz2", ".bz2", ".zip"} {
		if strings.HasSuffix(name, suffix) {
			return true
		}
	}
	return false
}

// decompressArchive unpacks one archive.
func decompressArchive(ctx context.Context, s *session, c cluster, w writing, at string) error {
	if !isArchive(at) {
		return faultf("decompress", at, syscall.EINVAL, "%s is not an archive: its name does not end in .tar, .tar.gz, .tgz, .tar.bz2, .zip, .gz or .bz2", at)
	}
	into := path.Dir(at)
	if dir := s.flags.String("C"); dir != "" {
		var err error
		if into, err = cleanPath(dir); err != nil {
			return err
		}
	}
	rule, err := s.copying()
	if err != nil {
		return err
	}
	err = withFile(ctx, c, at, func(f file) error {
		u := unpacking{ctx: ctx, c: c, w: w, from: at, into: into, rule: rule, archive: f.Info().Rights()}
		u.archive.Mode = u.archive.Mode&0o066 | 0o600
		if strings.HasSuffix(at, ".zip") {
			return u.zip(f)
		}
		return u.stream(&reader{ctx: ctx, f: f, end: f.Info().Length})
	})
	if err != nil {
		return err
	}
	return s.sayf("Decompressed %s to %s\n", s.name(at), s.name(into))
}

// unpacking is an archive on its way into a directory.
type unpacking struct {
	ctx        context.Context
	c          cluster
	w          writing
	from, into string
	rule       rights.Copying
	archive    rights.File // all that is unpacked is a copy of it
}

// put makes a file of the archive.
func (u unpacking) put(name string, from io.Reader) error {
	if !filepath.IsLocal(name) {
		return faultf("decompress", u.from, syscall.EINVAL, "%s has the entry %q, which leads out of %s", u.from, name, u.into)
	}
	return u.w.fillCopy(u.ctx, u.c, join(u.into, path.Clean(name)), u.rule, u.archive, func(to newFile) error { return pour(to, from, u.w.buffer) })
}

func (u unpacking) mkdir(name string) error {
	if !filepath.IsLocal(name) {
		return faultf("decompress", u.from, syscall.EINVAL, "%s has the entry %q, which leads out of %s", u.from, name, u.into)
	}
	mode := u.archive.ModeWithoutACL()
	_, err := copyDirectory(u.ctx, u.c, path.Join(u.into, name), u.rule, rights.File{Dir: true, Mode: mode | mode&0o444>>2, Group: u.archive.Group})
	return err
}

// stream unpacks what is read in order.
func (u unpacking) stream(r io.Reader) error {
	name := path.Base(u.from)
	for _, suffix := range []string{".tgz", ".gz"} {
		if short, ok := strings.CutSuffix(name, suffix); ok {
			plain, err := gzip.NewReader(r)
			if err != nil {
				return faultf("decompress", u.from, syscall.EINVAL, "%s is not what its name says: %v", u.from, err)
			}
			r, name = plain, short+map[string]string{".tgz": ".tar"}[suffix]
			break
		}
	}
	for _, suffix := range []string{".tbz2", ".bz2"} {
		if short, ok := strings.CutSuffix(name, suffix); ok {
			r, name = bzip2.NewReader(r), short+map[string]string{".tbz2": ".tar"}[suffix]
			break
		}
	}
	if !strings.HasSuffix(name, ".tar") {
		return u.put(name, r)
	}
	for files := tar.NewReader(r); ; {
		h, err := files.Next()
		switch {
		case errors.Is(err, io.EOF):
			return nil
		case err != nil:
			return faultf("decompress", u.from, errnoOf(err), "%s cannot be read: %v", u.from, err)
		case h.Typeflag == tar.TypeDir:
			err = u.mkdir(h.Name)
		case h.Typeflag == tar.TypeReg:
			err = u.put(h.Name, files)
		}
		if err != nil {
			return err
		}
	}
}

func (u unpacking) zip(f file) error {
	files, err := zip.NewReader(readerAt{u.ctx, f}, f.Info().Length)
	if err != nil {
		return faultf("decompress", u.from, errnoOf(err), "%s cannot be read: %v", u.from, err)
	}
	for _, x := range files.File {
		if strings.HasSuffix(x.Name, "/") {
			err = u.mkdir(x.Name)
		} else if x.Mode().IsRegular() {
			err = u.unzip(x)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (u unpacking) unzip(x *zip.File) error {
	r, err := x.Open()
	if err != nil {
		return err
	}
	defer r.Close()
	return u.put(x.Name, r)
}

// readerAt is a file for those who know no context.
type readerAt struct {
	ctx context.Context
	f   file
}

func (r readerAt) ReadAt(p []byte, off int64) (int, error) { return r.f.ReadAt(r.ctx, p, off) }

package shell

import (
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"goosefs/internal/client"

	"github.com/urfave/cli/v2"
)

func backupVerb() verb {
	return verb{
		name: "backup", args: "[DIRECTORY] [--local] [--output FILE]", max: 1,
		summary: "write the namespace to a file on the leading master's host",
		about: "To start a new cluster from the file: goosefs master --restore FILE. DIRECTORY is on the leading master's host; " +
			"the default is goosefs.master.backup.directory. With --output the file is written on this host.",
		examples: []string{"goosefs fsadmin backup", "goosefs fsadmin backup /mnt/backups", "goosefs fsadmin backup --output backup.gz"},
		flags: func() []cli.Flag {
			return []cli.Flag{
				toggle("local", "the directory is on the master's host; always so in this version"), jsonFlag(),
				&cli.StringFlag{Name: "output", Usage: "write the backup to `FILE` on this host; an earlier backup there is replaced"},
			}
		},
		run: func(ctx context.Context, s *session) error {
			c, err := s.cluster()
			if err != nil {
				return err
			}
			var b client.Backup
			switch output := s.flags.String("output"); {
			case output == "":
				b, err = c.Backup(ctx, s.arg(0))
			case s.arg(0) != "":
				err = errors.New("give either DIRECTORY or --output")
			default:
				b, err = downloadBackup(ctx, c, output)
			}
			if err != nil {
				return err
			}
			if s.wantsJSON() {
				return s.json(map[string]any{"host": b.Host, "path": b.Path, "entries": b.Entries})
			}
			// Programs read the second line.
			s.printf("Backup Host        : %s\n", b.Host)
			s.printf("Backup URI         : %s\n", b.Path)
			return s.printf("Backup Entry Count : %d\n", b.Entries)
		},
	}
}

// downloadBackup writes a backup to a path of this host, whole or not at all.
func downloadBackup(ctx context.Context, c cluster, output string) (b client.Backup, err error) {
	masters, able := c.(interface {
		CopyBackup(context.Context, *os.File) (int64, error)
	})
	if !able {
		return b, errors.ErrUnsupported
	}
	b.Host, _ = os.Hostname()
	if b.Path, err = filepath.Abs(output); err != nil {
		return b, err
	}
	dir := filepath.Dir(b.Path)
	if err := os.MkdirAll(dir, 0o777); err != nil {
		return b, err
	}
	f, err := os.CreateTemp(dir, ".goosefs-backup-*") // of mode 600: it has the keys of sources
	if err != nil {
		return b, err
	}
	defer os.Remove(f.Name())
	b.Entries, err = masters.CopyBackup(ctx, f)
	if err = errors.Join(err, f.Sync(), f.Close()); err != nil {
		return b, err
	}
	if _, err := os.Lstat(b.Path); !errors.Is(err, fs.ErrNotExist) && magicOf(b.Path) != magicOf(f.Name()) {
		return b, fmt.Errorf("%s exists and is no backup of goosefs, so it stays as it is: move it, or name another file", b.Path)
	}
	if err := os.Rename(f.Name(), b.Path); err != nil {
		return b, err
	}
	folder, err := os.Open(dir)
	if err != nil {
		return b, err
	}
	return b, errors.Join(folder.Sync(), folder.Close())
}

// magicOf returns the first bytes of a compressed file, which are the same in all backups. They are zero if it cannot be read.
func magicOf(path string) (magic [8]byte) {
	f, err := os.Open(path)
	if err != nil {
		return magic
	}
	defer f.Close()
	if z, err := gzip.NewReader(f); err == nil {
		_, _ = io.ReadFull(z, magic[:])
	}
	return magic
}

package bench

import (
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"time"

	"goosefs/metastore"

	"github.com/klauspost/compress/gzip"
)

// inBulk makes one run for each size, on masters that begin with a backup of its files. Their folder stays only after a failure.
func inBulk(ctx context.Context, o Options) (*Report, error) {
	report := new(Report)
	if err := os.MkdirAll(o.Dir, 0o700); err != nil {
		return report, err
	}
	for i, files := range o.Files {
		dir, err := os.MkdirTemp(o.Dir, "bulk-")
		if err != nil {
			return report, err
		}
		one, backup := o, filepath.Join(dir, "files.gz")
		one.Bulk, one.Dir, one.Files, one.Directories = false, dir, []int64{files}, max(1, o.Directories*files/slices.Max(o.Files))
		one.Workers = o.Workers[min(i, len(o.Workers)):]
		one.Properties = append(slices.Clone(o.Properties), "-Dgoosefs.master.journal.init.from.backup="+backup)
		if err := writeBackup(ctx, backup, one.layout(), files); err != nil {
			return report, err
		}
		earlier := report.Points
		report, err = Namespace(ctx, one)
		if report.Points = append(earlier, report.Points...); err == nil {
			err = os.RemoveAll(dir)
		}
		if err != nil {
			return report, err
		}
	}
	return report, nil
}

// writeBackup writes the backup of a namespace that has the first files of a layout.
func writeBackup(ctx context.Context, name string, l layout, files int64) error {
	defer os.RemoveAll(name + ".store")
	store, err := metastore.Open(name+".store", metastore.Options{})
	if err != nil {
		return err
	}
	defer store.Close()
	source, err := filepath.Abs(filepath.Join(filepath.Dir(name), "ufs"))
	if err == nil {
		err = os.Mkdir(source, 0o755)
	}
	if err != nil {
		return err
	}
	if err := applyFill(ctx, store, source, l, files); err != nil {
		return err
	}
	image, err := store.Snapshot()
	if err != nil {
		return err
	}
	defer image.(io.Closer).Close()
	f, err := os.Create(name)
	if err != nil {
		return err
	}
	z, _ := gzip.NewWriterLevel(f, gzip.BestSpeed) // the level is valid
	_, err = image.WriteTo(z)
	return errors.Join(err, z.Close(), f.Close())
}

// applyFill mounts a source, and applies the commands that the calls of [run.fill] would cause.
func applyFill(ctx context.Context, store *metastore.Store, source string, l layout, files int64) error {
	const batch = 1000
	h := metastore.Header{Time: time.Now().UnixMilli(), User: "bench", Group: "bench"}
	commands := [][]byte{metastore.RaiseFormat{Header: h, Format: metastore.Format}.Encode(), metastore.AddMount{Header: h, Path: "/", UFS: source}.Encode()}
	for first := int64(0); first < files && ctx.Err() == nil; first, commands = first+batch, nil {
		for n := first; n < min(first+batch, files); n++ {
			p := l.at(n)
			commands = append(commands, metastore.CreateFile{Header: h, Path: p, Recursive: true}.Encode(), metastore.CompleteFile{Header: h, Path: p}.Encode())
		}
		for _, result := range store.Apply(store.LastApplied()+1, commands) {
			if err, failed := result.(error); failed {
				return err
			}
		}
	}
	return ctx.Err()
}

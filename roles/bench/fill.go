package bench

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"goosefs/internal/client"
	"goosefs/metastore"

	"github.com/klauspost/compress/gzip"
	"golang.org/x/sync/errgroup"
)

const (
	// fillers create at the same time, each in a directory of its own, over fillConnections connections.
	fillers         = 256
	fillConnections = 8
)

// layout is where files lie: file i of directory d is layout.file(d, i).
type layout struct {
	root string
	per  int64 // files in a directory
}

func (l layout) dir(d int64) string     { return fmt.Sprintf("%s/d%06d", l.root, d) }
func (l layout) file(d, i int64) string { return fmt.Sprintf("%s/d%06d/part-%06d.bin", l.root, d, i) }

// at is the path of file number n of all.
func (l layout) at(n int64) string { return l.file(n/l.per, n%l.per) }

// fill makes the files 0 to total of the layout. Those that are there already are left alone. created is how many were
// not.
func (r *run) fill(ctx context.Context, l layout, total int64, what string) (phase Phase, created int64, err error) {
	clients, closeAll, err := r.connect(fillConnections, 0)
	if err != nil {
		return phase, 0, err
	}
	defer closeAll()
	var done, skipped atomic.Int64
	var latencies struct {
		sync.Mutex
		histogram
	}
	stop := r.progress.watch(what, &done, total)
	defer stop()
	meter := r.startMeter()
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(fillers)
	for d := range (total + l.per - 1) / l.per {
		if ctx.Err() != nil {
			break
		}
		group.Go(func() error {
			n := min(l.per, total-d*l.per)
			var own histogram
			known, err := fillDirectory(ctx, clients[d%fillConnections], l, d, n, &done, &own)
			skipped.Add(known)
			latencies.Lock()
			defer latencies.Unlock()
			latencies.merge(&own)
			return err
		})
	}
	err = group.Wait()
	phase = meter.stop("create+complete", fillers, &latencies.histogram)
	return phase, done.Load() - skipped.Load(), err
}

// fillDirectory makes the files 0 to n of directory d. known is how many there were.
func fillDirectory(ctx context.Context, f *client.FS, l layout, d, n int64, done *atomic.Int64, took *histogram) (known int64, err error) {
	at, err := f.Stat(ctx, l.dir(d), client.StatOptions{})
	switch {
	case err == nil:
		known = min(n, at.Length) // of a directory: its children, which were made in order
	case !errors.Is(err, syscall.ENOENT):
		return 0, err
	}
	done.Add(known)
	if known == n {
		return known, nil
	}
	// The last one may have been left incomplete.
	for i := max(0, known-1); i < n; i++ {
		began := time.Now()
		p, again := l.file(d, i), i < known
		if _, err := f.Create(ctx, p, client.CreateOptions{Recursive: true}); err != nil && !(again && errors.Is(err, syscall.EEXIST)) {
			return known, err
		}
		if err := f.Complete(ctx, p, 0); err != nil && !(again && errors.Is(err, syscall.EBUSY)) {
			return known, err
		}
		took.add(time.Since(began))
		if !again {
			done.Add(1)
		}
	}
	return known, nil
}

// fillWide makes one directory with n files.
func (r *run) fillWide(ctx context.Context, dir string, n int64) error {
	f, err := r.open()
	if err != nil {
		return err
	}
	defer f.Close()
	at, err := f.Stat(ctx, dir, client.StatOptions{})
	if err == nil && at.Length == n {
		return nil
	}
	if err == nil {
		if err := f.Remove(ctx, dir, client.RemoveOptions{Recursive: true, CacheOnly: true}); err != nil {
			return err
		}
	}
	var done atomic.Int64
	stop := r.progress.watch("wide directory", &done, n)
	defer stop()
	group, ctx := errgroup.WithContext(ctx)
	for c := range int64(fillers) {
		group.Go(func() error {
			for i := c; i < n; i += fillers {
				p := fmt.Sprintf("%s/part-%06d.bin", dir, i)
				if _, err := f.Create(ctx, p, client.CreateOptions{Recursive: true}); err != nil {
					return err
				}
				if err := f.Complete(ctx, p, 0); err != nil {
					return err
				}
				done.Add(1)
			}
			return nil
		})
	}
	return group.Wait()
}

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

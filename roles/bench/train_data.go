package bench

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"

	"goosefs/internal/host"

	"golang.org/x/sys/unix"
)

// laySamples writes up to total bytes of a model's files into a new or empty folder. If it fails, it removes what it has created.
func laySamples(ctx context.Context, m model, root string, total int64, p *progress) (files int, bytes int64, err error) {
	var created []string
	defer func() {
		if err != nil {
			for _, name := range slices.Backward(created) {
				os.Remove(name) // a directory stays if another program has put something there
			}
		}
	}()
	others, err := os.ReadDir(root)
	if errors.Is(err, fs.ErrNotExist) {
		err = os.Mkdir(root, 0o755)
		if err == nil {
			created = append(created, root)
		}
	}
	if err != nil {
		return 0, 0, err
	}
	if len(others) > 0 {
		return 0, 0, fmt.Errorf("%s holds other files: name a new folder", root)
	}
	free, _, err := host.FreeSpace(root)
	if err != nil {
		return 0, 0, err
	}
	if free < total {
		return 0, 0, fmt.Errorf("%s: %s are needed and %s are free: choose a smaller --size", root, bytesText(total), bytesText(free))
	}
	sizes := m.sizes(total)
	if len(sizes) == 0 {
		return 0, 0, fmt.Errorf("--size %s is too small: a file of %s has about %s", bytesText(total), m.title, bytesText(m.meanSize))
	}

	var done atomic.Int64
	defer p.watch("lay files in "+root+", KiB", &done, total>>10)()
	noise, buffer := rand.NewChaCha8([32]byte{1}), make([]byte, 1<<20)
	for i, size := range sizes {
		dir := filepath.Join(root, fmt.Sprintf("d%04d", i/filesPerDirectory))
		if i%filesPerDirectory == 0 {
			err := os.Mkdir(dir, 0o755)
			if err != nil {
				return 0, 0, err
			}
			created = append(created, dir)
		}
		name := filepath.Join(dir, fmt.Sprintf("f%07d", i))
		err := writeNoise(ctx, name, size, noise, buffer, &done)
		if !errors.Is(err, fs.ErrExist) {
			created = append(created, name)
		}
		if err != nil {
			return 0, 0, err
		}
		bytes += size
	}
	return len(sizes), bytes, syncBelow(root)
}

// listSamples returns the files below a folder by name, and links to files. It stops at limit, unless that is 0.
func listSamples(ctx context.Context, dir string, limit int) (names []string, err error) {
	// With the slash, a link to a folder is followed and a file is refused.
	err = filepath.WalkDir(dir+"/", func(name string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		kind := d.Type()
		if kind == fs.ModeSymlink {
			target, err := os.Stat(name)
			if err != nil {
				return err
			}
			kind = target.Mode()
		}
		if kind.IsRegular() {
			names = append(names, name)
		}
		if limit > 0 && len(names) == limit {
			return fs.SkipAll
		}
		return ctx.Err()
	})
	if err == nil && len(names) == 0 {
		err = fmt.Errorf("%s has no files: create some with goosefs bench train --lay FOLDER", dir)
	}
	return names, err
}

// readSample reads a whole file through the buffer, and returns its size.
func readSample(ctx context.Context, name string, buffer []byte) (size int64, err error) {
	fd, err := openFile(name)
	if err != nil {
		return 0, err
	}
	defer unix.Close(fd)
	for ctx.Err() == nil {
		n, err := unix.Read(fd, buffer)
		switch {
		case err == unix.EINTR:
			continue
		case err != nil:
			return size, &fs.PathError{Op: "read", Path: name, Err: err}
		case n == 0:
			return size, nil
		}
		size += int64(n)
	}
	return size, ctx.Err()
}

// sampler hands out files, epoch after epoch: each once in an epoch, and each epoch in another order.
type sampler struct {
	mu     sync.Mutex
	names  []string
	at     int
	random *rand.Rand
}

func newSampler(names []string) *sampler {
	return &sampler{names: slices.Clone(names), random: rand.New(rand.NewPCG(3, 4))}
}

func (s *sampler) next() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	// One step of a Fisher-Yates shuffle, so that no reader waits for a whole one.
	i, j := s.at, s.at+s.random.IntN(len(s.names)-s.at)
	s.names[i], s.names[j] = s.names[j], s.names[i]
	s.at = (i + 1) % len(s.names)
	return s.names[i]
}

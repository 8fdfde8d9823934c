package workload

import (
	"errors"
	"maps"
	"os"
	"strings"
	"time"
)

const (
	hugeDir    = "huge"
	hugeLength = 96 << 20
)

// interlude is what happens in the middle of a huge file, whose name is a/f.
type interlude struct {
	do    func(file *os.File, path func(string) string) error
	dir   string   // that is left
	names []string // of the file then
}

func interludes() []interlude {
	return []interlude{
		{func(*os.File, func(string) string) error { time.Sleep(4 * time.Second); return nil }, "a", []string{"f"}},
		{func(file *os.File, _ func(string) string) error { return file.Sync() }, "a", []string{"f"}},
		{func(_ *os.File, path func(string) string) error { return os.Rename(path("a/f"), path("a/g")) }, "a", []string{"g"}},
		{func(_ *os.File, path func(string) string) error { return os.Rename(path("a"), path("b")) }, "b", []string{"f"}},
		{func(_ *os.File, path func(string) string) error { return os.Link(path("a/f"), path("a/g")) }, "a", []string{"f", "g"}},
		{func(_ *os.File, path func(string) string) error { return os.RemoveAll(path("a")) }, "", nil},
	}
}

// writeHuge writes a file in order, in place of the one before. After a failure it begins anew, and chooses another interlude.
func (w *writer) writeHuge() {
	for name, f := range w.tree {
		if strings.HasPrefix(name, hugeDir) && !f.Dir {
			w.check(name)
		}
	}
	f, path := File{Seed: w.r.Uint64(), Length: hugeLength + w.r.IntN(largePiece)}, func(name string) string { return w.path(hugeDir + "/" + name) }
	data, all := f.Bytes(), interludes()
	var in interlude
	w.insist(func(bool) error {
		in = all[w.r.IntN(len(all))]
		if err := errors.Join(os.RemoveAll(path("")), os.Mkdir(path(""), 0o755), os.Mkdir(path("a"), 0o755)); err != nil {
			return err
		}
		file, err := os.Create(path("a/f"))
		if err != nil {
			return err
		}
		middle := w.r.IntN(hugeLength)
		if _, err = file.Write(data[:middle]); err == nil {
			err = in.do(file, path)
		}
		if err == nil && len(in.names) > 0 {
			_, err = file.Write(data[middle:])
		}
		return errors.Join(err, file.Close())
	})
	w.report.Large++
	maps.DeleteFunc(w.tree, func(name string, _ File) bool { return strings.HasPrefix(name, hugeDir) })
	w.tree[hugeDir] = File{Dir: true}
	for _, name := range in.names {
		w.tree[hugeDir+"/"+in.dir], w.tree[hugeDir+"/"+in.dir+"/"+name] = File{Dir: true}, f
	}
}

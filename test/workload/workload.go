// Package workload is a program that writes through a mount as editors, loggers and trainings do, and knows what it must have left.
//
// It runs as a process of its own. A process that a test starts would otherwise inherit the open files of the mount, and close them:
// that publishes half a file, or hangs while the mount is down.
package workload

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"goosefs/test/program"
)

const variable = "GOOSEFS_TEST_WORKLOAD"

// Main makes the test's binary be the program, if [Start] has started it. Call it first in TestMain.
func Main() {
	if os.Getenv(variable) == "" {
		return
	}
	seed, _ := strconv.ParseUint(os.Args[2], 10, 64)
	w, stop := newWriter(os.Args[1], seed), make(chan struct{})
	go func() {
		for orders := bufio.NewScanner(os.Stdin); orders.Scan(); {
			switch orders.Text() {
			case "checkpoints":
				w.mayCheckpoint.Store(true)
			case "large":
				w.mayWriteLarge.Store(true)
			case "huge":
				w.mayWriteHuge.Store(true)
			}
		}
		close(stop)
	}()
	if err := w.run(stop, json.NewEncoder(os.Stdout)); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	os.Exit(0)
}

// Report is how far a program has come.
type Report struct {
	Steps   int
	Large   int    // files, see [Program.WriteLarge]
	Failed  int    // calls, which it has made again
	Failure string // of the last of them
	Left    Tree   // what its directory must have; only in the last report
}

// Program is a running program.
type Program struct {
	cmd   *exec.Cmd
	stop  io.WriteCloser
	said  program.Output
	ended chan struct{}

	mu     sync.Mutex
	report Report
}

// Start starts a program that makes a directory and works in it. The seed decides what it does.
func Start(dir string, seed uint64) (*Program, error) {
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	p := &Program{cmd: exec.Command(self, dir, fmt.Sprint(seed)), ended: make(chan struct{})}
	p.cmd.Env, p.cmd.Stderr = append(os.Environ(), variable+"=1"), &p.said
	p.cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if p.stop, err = p.cmd.StdinPipe(); err != nil {
		return nil, err
	}
	out, err := p.cmd.StdoutPipe()
	if err == nil {
		err = p.cmd.Start()
	}
	if err != nil {
		return nil, err
	}
	go p.listen(out)
	return p, nil
}

func (p *Program) listen(out io.Reader) {
	defer close(p.ended)
	for reports := json.NewDecoder(bufio.NewReader(out)); ; {
		var r Report
		if reports.Decode(&r) != nil {
			return
		}
		p.mu.Lock()
		p.report = r
		p.mu.Unlock()
	}
}

// WriteCheckpoints has the program also write directories under a temporary name, rename them, and remove the older ones.
func (p *Program) WriteCheckpoints() error {
	_, err := fmt.Fprintln(p.stop, "checkpoints")
	return err
}

// WriteLarge has the program also write files of several parts slowly, and change, sync, rename or remove some before their close.
func (p *Program) WriteLarge() error {
	_, err := fmt.Fprintln(p.stop, "large")
	return err
}

// WriteHuge has the program also write files of 96 MiB, and pause, sync, rename, link or remove them or their folders in the middle.
func (p *Program) WriteHuge() error {
	_, err := fmt.Fprintln(p.stop, "huge")
	return err
}

// Report is the latest report. The error says that the program has given up.
func (p *Program) Report() (Report, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	select {
	case <-p.ended:
		if p.report.Left == nil {
			return p.report, errors.New("the program has given up: " + p.said.String())
		}
	default:
	}
	return p.report, nil
}

// Stop lets the program end its step, and returns its last report.
func (p *Program) Stop() (Report, error) {
	p.stop.Close()
	<-p.ended
	p.cmd.Wait()
	return p.Report()
}

// Tree is the files and directories below a directory, by their names.
type Tree map[string]File

// File is a directory, or the first bytes of the stream that a seed gives.
type File struct {
	Dir    bool `json:",omitempty"`
	Seed   uint64
	Length int
}

// Bytes are the file's bytes.
func (f File) Bytes() []byte {
	var key [32]byte
	binary.BigEndian.PutUint64(key[:], f.Seed)
	b := make([]byte, f.Length)
	rand.NewChaCha8(key).Read(b)
	return b
}

// Compare says how a directory differs from the tree: what it lacks, what it has besides, and what reads wrong.
func (t Tree) Compare(dir string) error {
	var wrong []error
	missing := maps.Clone(t)
	err := filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil || path == dir {
			return err
		}
		name := path[len(dir)+1:]
		delete(missing, name)
		switch f, known := t[name]; {
		case d.IsDir() && strings.HasPrefix(d.Name(), ".goosefs-attrs-"): // a mark, in the folder of a bucket
		case !known || f.Dir != d.IsDir():
			info, _ := d.Info()
			wrong = append(wrong, fmt.Errorf("%s is left over: %s", path, describe(info)))
		case !f.Dir:
			if got, err := os.ReadFile(path); err != nil || !bytes.Equal(got, f.Bytes()) {
				wrong = append(wrong, fmt.Errorf("%s reads wrong: %d bytes, of %d; %v", path, len(got), f.Length, err))
			}
		}
		return nil
	})
	for _, name := range slices.Sorted(maps.Keys(missing)) {
		wrong = append(wrong, fmt.Errorf("%s/%s is missing", dir, name))
	}
	return errors.Join(append(wrong[:min(len(wrong), 20)], err)...)
}

func describe(info fs.FileInfo) string {
	if info == nil {
		return "it was there for a moment"
	}
	return fmt.Sprintf("%s, %d bytes, of %s", info.Mode(), info.Size(), info.ModTime().Format("15:04:05.000"))
}

const (
	largeName   = "large"
	largeLength = 30 << 20
	largePiece  = 1 << 20
	largeHeader = 100
)

// What happens to a large file just before its last bytes are written. One whose mount is killed is abandoned, and written again.
const (
	untouched = iota
	headed    // its first bytes are written only now
	synced
	renamed
	removed
	fates
)

// writeLarge writes a file in order, and so slowly that its parts can leave before its close. It replaces the one before, if that is there.
func (w *writer) writeLarge() {
	const other = largeName + ".done"
	for _, name := range []string{largeName, other} {
		if _, known := w.tree[name]; known {
			w.check(name)
		}
	}
	f, fate := File{Seed: w.r.Uint64(), Length: largeLength + w.r.IntN(largePiece)}, w.r.IntN(fates)
	data := f.Bytes()
	w.insist(func(bool) error {
		file, err := os.OpenFile(w.path(largeName), os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o644)
		if err != nil {
			return err
		}
		return errors.Join(writeSlowly(file, data, fate, w.path(other)), file.Close())
	})
	w.report.Large++
	switch delete(w.tree, largeName); fate {
	case removed:
	case renamed:
		w.tree[other] = f
	default:
		w.tree[largeName] = f
	}
}

func writeSlowly(file *os.File, data []byte, fate int, other string) (err error) {
	for at := 0; at < largeLength; at += largePiece {
		piece := data[at:][:largePiece]
		if at == 0 && fate == headed {
			piece = append(make([]byte, largeHeader), piece[largeHeader:]...)
		}
		if _, err := file.Write(piece); err != nil {
			return err
		}
		time.Sleep(100 * time.Millisecond)
	}
	switch fate {
	case headed:
		_, err = file.WriteAt(data[:largeHeader], 0)
	case synced:
		err = file.Sync()
	case renamed:
		err = os.Rename(file.Name(), other)
	case removed:
		err = os.Remove(file.Name())
	}
	if err == nil {
		_, err = file.Write(data[largeLength:])
	}
	return err
}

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

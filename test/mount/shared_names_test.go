package mount

import (
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"

	"goosefs/test/need"
)

// Two hosts take turns in a small tree, and keep some of its files open. Each call has the result that it has on a local disk.
func TestNamesInTurns(t *testing.T) {
	need.Long(t, "uses much processor time")
	var alone sync.Mutex // the renames of other seeds could keep the kernel from moving an open directory: see docs/reference/guarantees.md
	playSeeds(t, func(s *scene, random *rand.Rand) error {
		alone.Lock()
		defer alone.Unlock()
		return changeNamesInTurns(s, random, t.TempDir()+"/")
	})
}

// treeCall is a call with one or two paths. It returns what it has seen.
type treeCall func(a, b string) (seen any, err error)

func changeNamesInTurns(s *scene, random *rand.Rand, local string) (err error) {
	var history []string
	var held []*os.File // in pairs: of the local disk, of a mount
	defer func() {
		for _, f := range held {
			err = errors.Join(err, f.Close())
		}
	}()
	calls := map[string]treeCall{
		"mkdir":  func(_, b string) (any, error) { return nil, syscall.Mkdir(b, 0o755) },
		"write":  func(_, b string) (any, error) { return nil, os.WriteFile(b, randomBytes(1, len(history)), 0o644) },
		"rename": func(a, b string) (any, error) { return nil, syscall.Rename(a, b) },
		"link":   func(a, b string) (any, error) { return nil, syscall.Link(a, b) },
		"remove": func(a, _ string) (any, error) { return nil, os.Remove(a) },
		"chmod":  func(a, _ string) (any, error) { return nil, syscall.Chmod(a, 0o700|uint32(len(history))&0o77) },
		"look":   func(a, _ string) (any, error) { return lookAt(a) },
		"hold": func(a, _ string) (any, error) {
			f, err := os.Open(a)
			if err == nil {
				held = append(held, f)
			}
			return nil, err
		},
	}
	play := func(call, a, b string) error {
		host := random.IntN(2)
		history = append(history, fmt.Sprintf("%c %s %s %s", "AB"[host], call, a, b))
		if want, got := resultOf(calls[call](local+a, local+b)), resultOf(calls[call](s.on(host, a), s.on(host, b))); got != want {
			return fmt.Errorf("%s: %s, and a local disk gives %s", strings.Join(history, ", "), got, want)
		}
		return nil
	}
	choices := strings.Fields("mkdir mkdir write write write rename rename rename rename link remove chmod look hold hold")
	for i := 0; i < 25 && err == nil; i++ {
		files, dirs := namesBelow(local)
		b := dirs[random.IntN(len(dirs))] + "/" + string("abc"[random.IntN(3)])
		names := slices.Concat(files, dirs[1:], []string{b})
		a := names[random.IntN(len(names))]
		if err = play(choices[random.IntN(len(choices))], a, b); err == nil && random.IntN(2) == 0 {
			err = errors.Join(play("look", a, ""), play("look", b, ""))
		}
	}
	if err != nil {
		return err
	}
	for pair := range slices.Chunk(held, 2) {
		if want, got := resultOf(readAllAt(pair[0])), resultOf(readAllAt(pair[1])); got != want {
			return fmt.Errorf("%s: what was opened as %s has %s, want %s", strings.Join(history, ", "), pair[1].Name(), got, want)
		}
	}
	files, _ := namesBelow(local)
	for _, name := range files {
		content, unread := os.ReadFile(local + name)
		s.expect(name, content)
		err = errors.Join(err, unread)
	}
	return err
}

// resultOf leaves the path out of an error.
func resultOf(seen any, err error) string {
	if errno, is := errors.AsType[syscall.Errno](err); is {
		return errno.Error()
	}
	return fmt.Sprint(seen, err)
}

// lookAt describes a file or directory, with its contents.
func lookAt(path string) (string, error) {
	info, err := os.Stat(path)
	if err != nil {
		return "", err
	}
	if info.IsDir() {
		entries, err := os.ReadDir(path)
		return fmt.Sprint(info.Mode(), entries), err
	}
	content, err := os.ReadFile(path)
	return fmt.Sprintf("%v, %d names, %d bytes: %x", info.Mode(), info.Sys().(*syscall.Stat_t).Nlink, info.Size(), content), err
}

// namesBelow lists a local tree. The first directory is its root.
func namesBelow(root string) (files, dirs []string) {
	_ = fs.WalkDir(os.DirFS(root), ".", func(name string, d fs.DirEntry, _ error) error {
		if d.IsDir() {
			dirs = append(dirs, name)
		} else {
			files = append(files, name)
		}
		return nil
	})
	return files, dirs
}

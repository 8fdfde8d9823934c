package chaos

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"goosefs/test/need"
	"goosefs/test/program"
	"goosefs/test/wait"

	"golang.org/x/sys/unix"
)

// TestQueueSurvivesPowerCut cuts the power of a `goosefs mount` while a program changes names as tar and git do. The next mount must
// show the result of a prefix of the calls, and give it to the source. By default that prefix has every call that has returned, and
// with lazy_sync all up to the last fsync.
func TestQueueSurvivesPowerCut(t *testing.T) {
	need.Root(t)
	need.Mount(t)
	need.Installed(t, "mkfs.ext4")
	for name, options := range map[string]string{"default": "rw", "lazy": "rw,lazy_sync"} {
		t.Run(name, func(t *testing.T) {
			m := newLoneMount(t, options)
			steps := unpackingSteps(100)
			returned := m.cutPowerDuring(t, steps, len(steps)/4+rand.IntN(len(steps)/4))
			promised := returned
			for strings.Contains(options, "lazy_sync") && !steps[promised-1].syncs {
				promised--
			}
			m.start(t)
			survived := readNames(t, m.point)
			if wrong := nearestPrefix(survived, steps[:min(returned+1, len(steps))], promised); len(wrong) > 0 {
				t.Fatalf("%d steps have returned, and %d must survive, but the nearest prefix differs in %q", returned, promised, wrong)
			}
			_, err := command(m.program, "umount", m.point)
			must(t, err)
			if code := m.process.Wait(t); code != 0 {
				t.Errorf("the mount ended with code %d", code)
			}
			if wrong := differences(readNames(t, m.source), survived); len(wrong) > 0 {
				t.Errorf("the source differs from the mount in %q", wrong)
			}
		})
	}
}

// loneMount is a `goosefs mount` of a folder. Its cache and its journals are on a disk whose power can be cut.
type loneMount struct {
	program, options, source, point string
	disk                            *disk
	process                         *program.Process
}

func newLoneMount(t *testing.T, options string) *loneMount {
	dir := t.TempDir()
	m := &loneMount{program: program.Path(t, "a mount"), options: options, source: t.TempDir(), point: t.TempDir()}
	var err error
	m.disk, err = newDisk(device, filepath.Join(dir, "disk"))
	must(t, err)
	t.Cleanup(func() {
		_ = unix.Unmount(m.point, unix.MNT_DETACH) // only a test that has failed leaves it mounted
		must(t, m.disk.remove())
	})
	m.start(t)
	return m
}

func (m *loneMount) start(t *testing.T) {
	m.process = program.Start(t, "mount", exec.Command(m.program, "mount", "--foreground", "--cache", m.disk.dir, "--size", "100M", "-o", m.options, m.source, m.point))
	m.process.Await(t, "is mounted at")
}

// cutPowerDuring takes steps until one fails, and returns how many have succeeded. The cut begins after so many of them.
func (m *loneMount) cutPowerDuring(t *testing.T, steps []step, after int) (returned int) {
	reached, ended := make(chan struct{}), make(chan error, 1)
	go func() {
		var err error
		for _, s := range steps {
			if err = s.do(m.point + "/"); err != nil {
				break
			}
			if returned++; returned == after {
				close(reached)
			}
		}
		if returned < after {
			close(reached)
		}
		ended <- err
	}()
	wait.Receive(t, "the steps before the cut", reached)
	err := errors.Join(m.process.SignalGroup(syscall.SIGSTOP), m.disk.cutPower())
	killChildren(m.process.Pid())
	m.process.Kill()
	failure := wait.Receive(t, "the end of the steps", ended)
	must(t, errors.Join(err, unix.Unmount(m.point, unix.MNT_DETACH), m.disk.restore()))
	if returned < after {
		t.Fatalf("step %d has failed before the cut: %v", returned, failure)
	}
	return returned
}

// contents describes each name of a tree.
type contents map[string]string

func entryOf(mode fs.FileMode, data string) string { return mode.String() + " " + data }

// step is one change. A new file counts as one, from its creation to its close.
type step struct {
	do      func(top string) error
	leaves  contents // "" for a name that it removes
	creates string   // a file, which is promised nothing before the step has ended
	syncs   bool
}

// unpackingSteps fill so many directories. No umask in common use changes their modes.
func unpackingSteps(dirs int) (steps []step) {
	add := func(leaves contents, do func(top string) error) { steps = append(steps, step{do: do, leaves: leaves}) }
	mkdir := func(dir string) {
		add(contents{dir: entryOf(fs.ModeDir|0o700, "")}, func(top string) error { return os.Mkdir(top+dir, 0o700) })
	}
	write := func(name, data string) {
		add(contents{name: entryOf(0o600, data)}, func(top string) error { return os.WriteFile(top+name, []byte(data), 0o600) })
		steps[len(steps)-1].creates = name
	}
	mkdir("tree")
	for i := range dirs {
		dir := fmt.Sprint("tree/", i)
		file, data := dir+"/file", strings.Repeat(dir, 1<<(i%16))
		mkdir(dir)
		write(file, data)
		add(contents{file: entryOf(0o755, data)}, func(top string) error { return os.Chmod(top+file, 0o755) })
		write("tree/index.lock", dir)
		add(contents{"tree/index.lock": "", "tree/index": entryOf(0o600, dir)}, func(top string) error { return unix.Rename(top+"tree/index.lock", top+"tree/index") })
		write(dir+"/temporary", dir)
		add(contents{dir + "/temporary": ""}, func(top string) error { return unix.Unlink(top + dir + "/temporary") })
		add(contents{dir: entryOf(fs.ModeDir|0o755, "")}, func(top string) error { return os.Chmod(top+dir, 0o755) })
		if i%10 == 0 {
			steps = append(steps, step{syncs: true, do: func(top string) error {
				f, err := os.Open(top + dir)
				if err != nil {
					return err
				}
				return errors.Join(f.Sync(), f.Close())
			}})
		}
	}
	return steps
}

// nearestPrefix returns the fewest names in which a tree differs from the result of a prefix of at least so many steps.
func nearestPrefix(got contents, steps []step, least int) (fewest []string) {
	want := contents{}
	for i, s := range steps {
		maps.Copy(want, s.leaves)
		if i+1 < least {
			continue
		}
		wrong := slices.DeleteFunc(differences(got, want), func(name string) bool { return i+1 < len(steps) && name == steps[i+1].creates })
		if i+1 == least || len(wrong) < len(fewest) {
			fewest = wrong
		}
	}
	return fewest
}

func differences(a, b contents) (names []string) {
	all := maps.Clone(a)
	maps.Copy(all, b)
	return slices.DeleteFunc(slices.Sorted(maps.Keys(all)), func(name string) bool { return a[name] == b[name] })
}

// readNames describes what is in a folder, without the marks that a source gets for attributes.
func readNames(t *testing.T, top string) contents {
	all, folder := contents{}, os.DirFS(top)
	must(t, fs.WalkDir(folder, ".", func(name string, e fs.DirEntry, err error) error {
		if err != nil || name == "." || strings.HasPrefix(e.Name(), ".goosefs-attrs-") {
			return err
		}
		info, err := e.Info()
		if err != nil {
			return err
		}
		var data []byte
		if !e.IsDir() {
			data, err = fs.ReadFile(folder, name)
		}
		all[name] = entryOf(info.Mode(), string(data))
		return err
	}))
	return all
}

package e2e_test

import (
	"cmp"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"goosefs/test/need"
	"goosefs/test/program"
	"goosefs/test/wait"

	"golang.org/x/sys/unix"
)

var raceRounds = flag.Int("race-rounds", 40, "how often TestCallsRaceWithChanges changes each name")

// sharedFolder starts a cluster with two writable mounts. The second is in a PID namespace of its own, as in a pod: it cannot tell the
// test's threads apart.
func sharedFolder(t *testing.T) (mounts [2]string) {
	t.Helper()
	need.Mount(t)
	need.Root(t)
	const host = "127.78.0.3"
	home := publicDir(t)
	at := func(name string) string { return filepath.Join(home, name) }
	must(t, os.Mkdir(at("data"), 0o755))
	properties := defines([]string{
		"goosefs.master.hostname=" + host, "goosefs.worker.hostname=" + host, "goosefs.work.dir=" + at("cluster"),
		fmt.Sprintf("goosefs.master.rpc.port=%d", freePort(t)), fmt.Sprintf("goosefs.master.embedded.journal.port=%d", freePort(t)),
		fmt.Sprintf("goosefs.worker.rpc.port=%d", freePort(t)),
	})
	command := func(before []string, role string, args ...string) *exec.Cmd {
		words := slices.Concat(before, []string{executable(t), role}, properties, args)
		cmd := exec.Command(words[0], words[1:]...)
		cmd.Env = environment("GOOSEFS_CONF_DIR=" + home)
		return cmd
	}
	program.Start(t, "local", command(nil, "local", "--dir", at("cluster"), at("data"))).Await(t, "goosefs serves")
	for i, before := range [][]string{nil, {"unshare", "--pid", "--kill-child"}} {
		mounts[i] = at(fmt.Sprint("mount", i))
		port := fmt.Sprintf("-Dgoosefs.fuse.web.port=%d", freePort(t))
		p := program.Start(t, "fuse", command(before, "fuse", port, "-o", "rw,xattr", mounts[i]))
		t.Cleanup(func() { unmount(mounts[i]); p.Wait(t) })
		wait.Until(t, "it is mounted", func() bool { return mountedAt(mounts[i]) != "" })
	}
	return mounts
}

// nameRace is a change that programs make again and again, and calls that others make meanwhile.
type nameRace struct {
	name    string
	change  func(dir string, round int) error // the first round makes the name "f"
	calls   []string
	allowed []error // what the calls may also get from a local folder
}

// callsByName are what programs do with a path. own is a free name of the caller.
func callsByName() map[string]func(path, own string) error {
	opening := func(flags int) func(path, _ string) error {
		return func(path, _ string) error {
			f, err := os.OpenFile(path, flags, 0o644)
			if err != nil {
				return err
			}
			_, err = f.Stat()
			return errors.Join(err, f.Close())
		}
	}
	return map[string]func(path, own string) error{
		"read":      func(path, _ string) error { _, err := os.ReadFile(path); return err },
		"update":    opening(os.O_RDWR),
		"create":    opening(os.O_RDWR | os.O_CREATE),
		"overwrite": opening(os.O_WRONLY | os.O_CREATE | os.O_TRUNC),
		"stat":      func(path, _ string) error { _, err := os.Stat(path); return err },
		"lstat":     func(path, _ string) error { _, err := os.Lstat(path); return err },
		"access":    func(path, _ string) error { return unix.Access(path, unix.R_OK) },
		"readlink":  func(path, _ string) error { _, err := os.Readlink(path); return err },
		"chmod":     func(path, _ string) error { return os.Chmod(path, 0o644) },
		"touch":     func(path, _ string) error { return os.Chtimes(path, time.Now(), time.Now()) },
		"truncate":  func(path, _ string) error { return os.Truncate(path, 1) },
		"listxattr": func(path, _ string) error { _, err := unix.Listxattr(path, nil); return err },
		"getxattr":  func(path, _ string) error { _, err := unix.Getxattr(path, "user.goosefs.id", nil); return err },
		"setxattr":  func(path, _ string) error { return unix.Setxattr(path, "user.seen", []byte("yes"), 0) },
		"list":      func(path, _ string) error { _, err := os.ReadDir(path); return err },
		"below":     func(path, _ string) error { _, err := os.ReadFile(path + "/weights"); return err },
		"link": func(path, own string) error {
			if err := os.Link(path, own); err != nil {
				return err
			}
			return os.Remove(own)
		},
	}
}

func nameRaces() []nameRace {
	onFiles := []string{"read", "update", "create", "stat", "access", "chmod", "touch", "truncate", "listxattr", "getxattr", "setxattr"}
	checkpoint := func(dir string) error {
		return errors.Join(os.Mkdir(dir, 0o755), os.WriteFile(dir+"/weights", []byte("weights"), 0o644))
	}
	return []nameRace{
		{"a file is replaced", func(dir string, _ int) error {
			return errors.Join(os.WriteFile(dir+"/next", []byte("bytes"), 0o644), syscall.Rename(dir+"/next", dir+"/f"))
		}, onFiles, nil},
		{"a file is replaced and linked", func(dir string, _ int) error {
			return errors.Join(os.WriteFile(dir+"/next", []byte("bytes"), 0o644), syscall.Rename(dir+"/next", dir+"/f"))
		}, []string{"link", "read", "overwrite"}, []error{syscall.ENOENT}},
		{"a file is removed", func(dir string, round int) error {
			if round > 0 {
				return ignoring(os.Remove(dir+"/f"), syscall.ENOENT)
			}
			return os.WriteFile(dir+"/f", nil, 0o644)
		}, onFiles, []error{syscall.ENOENT}},
		{"a lock file is made and removed", func(dir string, _ int) error {
			return errors.Join(ignoring(os.Remove(dir+"/f"), syscall.ENOENT), callsByName()["create"](dir+"/f", ""))
		}, []string{"create", "create", "overwrite"}, nil},
		{"a link is pointed elsewhere", func(dir string, round int) error {
			target := fmt.Sprint("step-", round)
			return errors.Join(checkpoint(dir+"/"+target), os.Symlink(target, dir+"/next"), syscall.Rename(dir+"/next", dir+"/f"))
		}, []string{"readlink", "lstat", "stat", "list", "below"}, nil},
		{"a directory is replaced", func(dir string, _ int) error {
			return errors.Join(checkpoint(dir+"/next"), os.RemoveAll(dir+"/f"), syscall.Rename(dir+"/next", dir+"/f"))
		}, []string{"stat", "access", "list", "below", "touch", "listxattr"}, []error{syscall.ENOENT}},
	}
}

func ignoring(err error, allowed ...error) error {
	if slices.ContainsFunc(allowed, func(one error) bool { return errors.Is(err, one) }) {
		return nil
	}
	return err
}

// While a name is being changed, on this host or another, a call finds the old file or the new one. It fails only as on a local folder.
func TestCallsRaceWithChanges(t *testing.T) {
	need.Long(t, "runs whole clusters")
	mounts := sharedFolder(t)
	for i, race := range nameRaces() {
		t.Run(race.name, func(t *testing.T) {
			dirs := [2]string{fmt.Sprint(mounts[0], "/", i), fmt.Sprint(mounts[1], "/", i)}
			must(t, errors.Join(os.Mkdir(dirs[0], 0o755), race.change(dirs[0], 0)))
			var over atomic.Bool
			var callers sync.WaitGroup
			defer callers.Wait()
			defer over.Store(true)
			for mount, dir := range dirs {
				for n, name := range race.calls {
					call, own := callsByName()[name], fmt.Sprint(dir, "/own-", mount, "-", n)
					callers.Go(func() {
						repeat(t, fmt.Sprint(name, " on mount ", mount), &over, func() error { return ignoring(call(dir+"/f", own), race.allowed...) })
					})
				}
			}
			for round := 1; round <= *raceRounds; round++ {
				must(t, race.change(dirs[round%2], round))
			}
		})
	}
}

// A program goes on in a directory that it has open, or works in, while that is being moved.
func TestCallsRaceWithMovesOfTheirDirectory(t *testing.T) {
	need.Long(t, "runs whole clusters")
	mounts := sharedFolder(t)
	step := func(mount, round int) string { return fmt.Sprint(mounts[mount], "/step-", round) }
	must(t, errors.Join(os.Mkdir(step(0, 0), 0o755), os.WriteFile(step(0, 0)+"/weights", []byte("weights"), 0o644)))
	calls := callsByName()
	calls["list"] = func(dir, _ string) error {
		names, err := filepath.Glob(dir + "/w*") // which, like the C library, takes ENOENT for the end
		if err == nil && len(names) != 1 {
			err = fmt.Errorf("it has %q", names)
		}
		return err
	}
	calls["chmod"] = func(dir, _ string) error { return os.Chmod(dir+"/weights", 0o644) }
	calls["save"] = func(_, own string) error {
		return cmp.Or(os.WriteFile(own+".new", []byte("bytes"), 0o644), syscall.Rename(own+".new", own), syscall.Unlink(own))
	}
	calls["mkdir"] = func(_, own string) error { return cmp.Or(os.Mkdir(own, 0o755), syscall.Rmdir(own)) }
	calls["symlink"] = func(_, own string) error { return cmp.Or(os.Symlink("weights", own), syscall.Unlink(own)) }
	calls["link"] = func(dir, own string) error { return cmp.Or(os.Link(dir+"/weights", own), syscall.Unlink(own)) }
	var over atomic.Bool
	var callers sync.WaitGroup
	var dirs [2]*os.File
	for mount := range dirs {
		dir, err := os.Open(step(mount, 0))
		must(t, err)
		defer dir.Close()
		dirs[mount] = dir
	}
	defer callers.Wait()
	defer over.Store(true)
	for mount, dir := range dirs {
		at := fmt.Sprint("/proc/self/fd/", dir.Fd())
		for _, name := range []string{"stat", "list", "below", "chmod", "save", "mkdir", "symlink", "link", "listxattr"} {
			callers.Go(func() {
				repeat(t, fmt.Sprint(name, " on mount ", mount), &over, func() error { return calls[name](at, fmt.Sprint(at, "/", name, mount)) })
			})
		}
	}
	for round := 1; round <= *raceRounds; round++ {
		must(t, syscall.Rename(step(round%2, round-1), step(round%2, round)))
	}
}

// repeat makes a call until the race is over.
func repeat(t *testing.T, what string, over *atomic.Bool, call func() error) {
	var first error
	calls, failed := 0, 0
	for ; !over.Load(); calls++ {
		if err := call(); err != nil {
			first, failed = cmp.Or(first, err), failed+1
		}
		time.Sleep(time.Millisecond) // or calls that the kernel answers leave no processor for the mounts
	}
	if failed > 0 {
		t.Errorf("%s fails %d of %d times: %v", what, failed, calls, first)
	}
}

package roles

import (
	"cmp"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"

	"goosefs/roles/mount"
	"goosefs/roles/run"

	"golang.org/x/sys/unix"
)

// runTask is the part of goosefs run that stays with the user's program.
type runTask struct {
	runRequest
	program []string
	say     func(format string, args ...any)

	environ []string        // of the program
	undo    run.S3Variables // takes back what an outer run with --s3 has changed in it
	outer   []run.S3Source  // those of that run
}

// newRunTask keeps the environment for the program. This process and its server then see the user's own store again, and not the endpoint of an
// outer run.
func newRunTask(program []string, say func(string, ...any)) *runTask {
	t := &runTask{program: program, say: say, environ: append(os.Environ(), runConfVariable+"="+clusterVariables())}
	t.undo, t.outer = run.ParseS3Source(t.environ).Undo()
	for name, value := range t.undo {
		if os.Unsetenv(name); value != "" {
			os.Setenv(name, value)
		}
	}
	return t
}

func (t *runTask) run() run.Result {
	if t.Task.Apart != "" {
		t.say("%s: %s", run.Apart, t.Task.Apart)
	}
	history := run.History(filepath.Join(t.Mount.Cache, fmt.Sprint(".jobs-", os.Geteuid())))
	t.Task = history.Adjust(t.Task)
	return run.Task{
		Request: t.Task, Socket: run.SocketFor(cmp.Or(t.Mount.Point, fmt.Sprint(t.Task.Ask))), Say: t.say,
		StartServer: func(l run.Launch) (*exec.Cmd, error) {
			r := t.runRequest
			r.Handover = l.Handover
			return mount.StartInBackground([]string{serveRun, r.Mount.Shown(), r.Mount.Point}, r, l.Files...)
		},
		Prepare: func(offer run.Offer) (run.Program, error) {
			if history.Note(t.Task); offer.Shared {
				t.say("sharing the cache of %s that an earlier run has started in %s", t.Mount.Shown(), offer.Folder)
			}
			p := run.Program{Args: t.program, Environ: append(t.environ, folderVariable(t.Mount, offer.Folder))}
			if t.S3Path != "" {
				return t.withEndpoint(p, offer.Folder)
			}
			return t.inMount(p)
		},
	}.Run()
}

// inMount completes a program that gets a mount. If its working folder is one that the mount covers, it gets the mount's of that name.
func (t *runTask) inMount(p run.Program) (run.Program, error) {
	point := t.Mount.Point
	if err := checkMounted(point); err != nil {
		return p, err
	}
	if dir, err := syscall.Getwd(); err == nil && below(dir, point) {
		if info, err := os.Stat(dir); err != nil || !info.IsDir() {
			return p, fmt.Errorf("the working folder %s is below the mount point, and %s has no such folder; start in another one", dir, t.Mount.Shown())
		}
		p.Dir = dir
	}
	if t.Mount.Writable {
		p.Writes = run.MountPoint(point)
	}
	p.Ended = func() { leaveFiles(point) }
	return p, nil
}

// leaveFiles lets go of what this process had only for its program. The other end of a pipe would wait for it, and so would the unmount.
func leaveFiles(point string) {
	os.Chdir("/")
	null, err := os.OpenFile(os.DevNull, os.O_RDWR, 0)
	if err != nil {
		return
	}
	defer null.Close()
	for fd := range 3 {
		if target, _ := os.Readlink(fmt.Sprint("/proc/self/fd/", fd)); fd != syscall.Stderr || point != "" && below(target, point) {
			unix.Dup3(int(null.Fd()), fd, 0)
		}
	}
}

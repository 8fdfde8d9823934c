// Package podtask does the chores of init containers and cleaners, so that the image needs no shell.
package podtask

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

// Command is the subcommand of the operator's program that runs a task.
const Command = "task"

// ReadyPort is opened by a task with Stay when it is done.
const ReadyPort = 26008

// A Task is one chore. The zero value does nothing, which is enough to have the kubelet check the volumes of a container.
type Task struct {
	Own   *Own   `json:"own,omitempty"`
	Clean *Clean `json:"clean,omitempty"`
	Write *Write `json:"write,omitempty"`
	Stay  bool   `json:"stay,omitempty"` // for a DaemonSet, whose pods must not end
}

// Own gives a folder to a user, and to the group with the same number.
type Own struct {
	Folder  string `json:"folder"`
	User    int    `json:"user"`
	Private bool   `json:"private,omitempty"` // nobody else may enter it
}

// Write runs a command that writes a private file, and gives that file to a user.
type Write struct {
	Command []string `json:"command"`
	File    string   `json:"file"`
	User    int      `json:"user"`
}

// CommandLine returns the command of a container that runs the task.
func (t Task) CommandLine() []string {
	text, _ := json.Marshal(t) // strings and numbers cannot fail
	// The kubelet would take $(NAME) for a variable.
	return []string{"/usr/bin/goosefs-operator", Command, strings.ReplaceAll(string(text), "$", `\u0024`)}
}

// Run runs the task of a command line. args are the words after [Command].
func Run(ctx context.Context, args []string) error {
	var t Task
	if len(args) != 1 || json.Unmarshal([]byte(args[0]), &t) != nil {
		return fmt.Errorf("%q is not a task as the operator writes it", args)
	}
	var err error
	if t.Own != nil {
		err = t.Own.run()
	}
	if t.Clean != nil {
		err = errors.Join(err, t.Clean.run(ctx))
	}
	if t.Write != nil {
		err = errors.Join(err, t.Write.run(ctx))
	}
	if !t.Stay {
		return err
	}
	if err != nil { // the removal of the runtime would only wait in vain
		slog.Error("some files stay on this node", "err", err)
	}
	ready, err := net.Listen("tcp", ":"+strconv.Itoa(ReadyPort))
	for err == nil {
		var probe net.Conn
		if probe, err = ready.Accept(); err == nil {
			probe.Close()
		}
	}
	return err
}

func (w Write) run(ctx context.Context) error {
	c := exec.CommandContext(ctx, w.Command[0], w.Command[1:]...)
	c.Stdout, c.Stderr = os.Stdout, os.Stderr
	if err := c.Run(); err != nil {
		return err
	}
	err := os.Lchown(w.File, w.User, w.User)
	if errors.Is(err, fs.ErrPermission) { // the file system chooses the owners, as NFS does that squashes root
		slog.Warn("the file keeps its owner", "err", err)
		return nil
	}
	return err
}

func (o Own) run() error {
	if err := os.Chown(o.Folder, o.User, o.User); err != nil || !o.Private {
		return err
	}
	return os.Chmod(o.Folder, 0o700)
}

// Clean removes what a runtime has left on a node.
type Clean struct {
	Folders []Folder `json:"folders,omitempty"`
	// Mount is NAMESPACE/NAME of a mount that the driver ends first. Mounts is the driver's folder.
	Mount  string `json:"mount,omitempty"`
	Mounts string `json:"mounts,omitempty"`
}

// A Folder is PARENT/NAMESPACE/NAME of a runtime. It is removed if it ends up empty, and then that of the namespace.
type Folder struct {
	Root   string   `json:"root"`             // no link is followed out of it
	Path   string   `json:"path"`             // below Root
	Remove []string `json:"remove,omitempty"` // patterns of entries that are removed with all below them
	Empty  []string `json:"empty,omitempty"`  // entries that are removed only if they are empty
}

func (c Clean) run(ctx context.Context) (err error) {
	if c.Mount != "" {
		// If the driver does not answer, the dataset is still mounted. So its mount point is never among the patterns.
		if out, err := exec.CommandContext(ctx, "goosefs", "csi", "end", "--mounts", c.Mounts, c.Mount).CombinedOutput(); err != nil {
			slog.Warn("cannot end the mount", "err", err, "output", string(out))
		}
	}
	for _, f := range c.Folders {
		if failed := f.clean(); !errors.Is(failed, fs.ErrNotExist) {
			err = errors.Join(err, failed)
		}
	}
	return err
}

func (f Folder) clean() error {
	// An os.Root follows no absolute link, so links are resolved first. It still guards against one that is swapped in meanwhile.
	resolved, err := filepath.EvalSymlinks(f.Path)
	if err != nil {
		return err
	}
	folder, err := filepath.Rel(f.Root, resolved)
	if err != nil || !filepath.IsLocal(folder) || folder == "." {
		slog.Warn("a link leads out of the allowed folder, so its target stays", "folder", f.Path)
		return nil
	}
	root, err := os.OpenRoot(f.Root)
	if err != nil {
		return err
	}
	defer root.Close()
	entries, err := fs.ReadDir(root.FS(), folder)
	for _, entry := range entries {
		if slices.ContainsFunc(f.Remove, func(pattern string) bool { match, _ := path.Match(pattern, entry.Name()); return match }) {
			err = errors.Join(err, root.RemoveAll(path.Join(folder, entry.Name())))
		}
	}
	// These fail if the folders have files of others.
	for _, name := range f.Empty {
		root.Remove(path.Join(folder, name))
	}
	if root.Remove(folder) == nil && path.Base(path.Dir(folder)) == path.Base(path.Dir(f.Path)) {
		root.Remove(path.Dir(folder))
	}
	return err
}

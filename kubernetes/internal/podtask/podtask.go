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

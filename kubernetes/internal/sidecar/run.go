package sidecar

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"
)

// Command is the subcommand of the operator's program that runs in a sidecar.
const Command = "sidecar"

// Run is the process of a sidecar, or its probe. args are "run" or "ready", and the mount point.
func Run(ctx context.Context, args []string) error {
	if len(args) == 2 && args[0] == "ready" {
		return checkMounted(args[1])
	}
	if len(args) != 2 || args[0] != "run" {
		return fmt.Errorf("%q is not a command as the operator writes it", args)
	}
	var s Settings
	text, err := os.ReadFile(filepath.Join(configFolder, settingsFile))
	if err == nil {
		err = json.Unmarshal(text, &s)
	}
	if err != nil {
		return err
	}
	ctx, stop := signal.NotifyContext(ctx, syscall.SIGTERM, syscall.SIGINT)
	defer stop()
	return s.serve(ctx, args[1])
}

// serve mounts until ctx ends.
func (s Settings) serve(ctx context.Context, point string) error {
	mount := s.goosefs(ctx, "fuse", "-o", strings.Join(s.Options, ","), point, s.Path)
	mount.Cancel = func() error { return mount.Process.Signal(syscall.SIGTERM) }
	err := mount.Run()
	if ctx.Err() == nil { // the kubelet starts the sidecar again, and shows the mount's last words
		if err == nil {
			err = errors.New("somebody has unmounted " + point)
		}
		return err
	}
	if errors.Is(err, context.Canceled) {
		err = nil
	}
	_ = os.Remove(point) // it is empty, and a restart of the node removes it otherwise
	if s.Flush {
		err = errors.Join(err, s.goosefs(context.WithoutCancel(ctx), "fs", "flush", s.Path).Run())
	}
	return err
}

func (s Settings) goosefs(ctx context.Context, args ...string) *exec.Cmd {
	for name, value := range s.Properties {
		args = append(args, "-D"+name+"="+value)
	}
	c := exec.CommandContext(ctx, "goosefs", args...)
	c.Stdout, c.Stderr, c.Env = os.Stdout, os.Stderr, os.Environ()
	for name, value := range s.Env {
		c.Env = append(c.Env, name+"="+value)
	}
	return c
}

// checkMounted fails unless a FUSE mount at a path answers.
func checkMounted(point string) error {
	const fuse = 0x65735546
	var st syscall.Statfs_t
	if err := syscall.Statfs(point, &st); err != nil || st.Type != fuse {
		return errors.New("the dataset is not mounted yet")
	}
	return nil
}

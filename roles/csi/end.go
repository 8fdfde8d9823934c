package csi

import (
	"context"
	"log/slog"
	"path/filepath"
	"time"

	"goosefs/fuse"
	"goosefs/internal/proc"
)

// driverWait outlasts the replacement of a driver's pod.
const driverWait = time.Minute

// endMount is [End] that waits for a driver while the mount is there. The next driver would not know of it, and nobody asks again.
func endMount(ctx context.Context, folder, name string) error {
	folder, err := filepath.Abs(folder)
	if err != nil {
		return err
	}
	for until, said := time.Now().Add(driverWait), false; ; said = true {
		asking, cancel := context.WithTimeout(ctx, 2*leaveWithin)
		err := End(asking, filepath.Join(folder, Socket), name)
		cancel()
		if err == nil || ctx.Err() != nil || time.Now().After(until) {
			return err
		}
		if at, there, _ := proc.MountAt(filepath.Join(folder, name, mountFolder)); !there || at.Type != fuse.Type {
			return err
		}
		if !said {
			slog.Info("waiting for the driver of the node", "err", err)
		}
		time.Sleep(dialEvery)
	}
}

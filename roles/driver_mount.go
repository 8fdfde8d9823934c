package roles

import (
	"context"
	"log/slog"
	"path/filepath"

	"goosefs/fuse"
	"goosefs/internal/client"
	"goosefs/internal/conf"
	"goosefs/internal/wire/clusterpb"
	"goosefs/roles/csi"
)

// What the child has to know of a driver's mount.
const (
	heldDriver = "GOOSEFS_HELD_DRIVER" // the socket
	heldName   = "GOOSEFS_HELD_NAME"   // of the mount
)

// driversMount takes a mount of the driver that has its mounts in a folder. The driver keeps the mount while no process serves it.
func driversMount(folder, name, root string, raw []string) func(context.Context, *conf.Conf, *slog.Logger) (heldMount, error) {
	return func(ctx context.Context, cfg *conf.Conf, log *slog.Logger) (heldMount, error) {
		o, _, err := mountOptions(cfg, log, root, raw).WithDefaults()
		if err != nil {
			return heldMount{}, err
		}
		_, err = withClient(ctx, cfg, log, func(fs *client.FS) (any, error) {
			defer fs.Close()
			return nil, fuse.CheckRoot(ctx, fuse.FromClient(fs), o.Root)
		})
		if err != nil {
			return heldMount{}, err
		}
		socket := filepath.Join(folder, csi.Socket)
		holder, err := csi.Take(ctx, socket, &clusterpb.MountRequest{
			Name: name, Words: &clusterpb.MountWords{Path: o.Root, Options: raw},
			Source: o.FsName, Writable: o.Writable, NoExec: o.NoExec, AllowOther: o.AllowOther, MaxRead: int32(o.MaxRead), MaxReadAhead: int32(o.MaxReadAhead),
		}, log)
		if err != nil {
			return heldMount{}, err
		}
		return heldMount{Connection: holder.Connection, root: holder.Words.Path, raw: holder.Words.Options, stays: true, leave: holder.Leave,
			env: []string{heldDriver + "=" + socket, heldName + "=" + name}}, nil
	}
}

// Package csi is the node driver of Kubernetes: it mounts datasets, keeps the connections of these mounts to the kernel, and shows them
// to pods. A pod of its own serves each mount and needs no rights: it gets the connection from the driver, and gives it back to a driver
// that has started anew. So programs notice neither that the driver is replaced, nor that the pod is.
//
// How does a pod get a snapshot's image? The driver mounts it over the volume, by loop devices on two files of the dataset's mount
// (image.go).
package csi

import (
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"net"
	"os"
	"os/signal"
	"path/filepath"
	"syscall"

	"goosefs/fuse"
	"goosefs/internal/wire"
	"goosefs/roles/csi/kubeletpb"

	spec "github.com/container-storage-interface/spec/lib/go/csi"
	"github.com/urfave/cli/v2"
	"google.golang.org/grpc"
)

// Name is that of the driver in Kubernetes.
const Name = "csi.goosefs.io"

// Options say where the driver works.
type Options struct {
	Kubelet string // the folder of the kubelet
	Mounts  string // the folder for mounts
	Node    string // the name of the node
	Release string // of this program
	Log     *slog.Logger

	NoImages  bool   // snapshots are always shown through FUSE
	Namespace string // of the operator, which has the datasets of volumes that name a bucket
	Grants    string // the file in which the operator says which of these a pod gets; empty: the one that the volume's fields name
}

// Driver serves the kubelet of a node.
type Driver struct {
	spec.UnimplementedIdentityServer
	spec.UnimplementedNodeServer
	kubeletpb.UnimplementedRegistrationServer
	Options
	log    *slog.Logger
	mounts *mounts
}

// Socket is where servers of mounts find the driver, below the folder for mounts. No namespace has such a name.
const Socket = ".driver/socket"

// Serve runs the driver until ctx ends. The mounts go on without it.
func Serve(ctx context.Context, o Options) error {
	d := &Driver{Options: o, log: o.Log, mounts: newMounts(o.Mounts, fuse.CanOutlive(), o.Log)}
	at := filepath.Join(o.Mounts, Socket)
	if err := os.MkdirAll(filepath.Dir(at), 0o700); err != nil {
		return err
	}
	forServers, err := wire.ListenHandouts(at)
	if err != nil {
		return err
	}
	defer forServers.Close()
	forKubelet, err := listen(d.endpoint())
	if err != nil {
		return err
	}
	server := grpc.NewServer()
	kubeletpb.RegisterRegistrationServer(server, d)
	spec.RegisterIdentityServer(server, d)
	spec.RegisterNodeServer(server, d)
	defer context.AfterFunc(ctx, func() {
		forServers.Close()
		server.Stop()
	})()
	ended := make(chan error, 2)
	go func() { ended <- d.mounts.listen(forServers) }()
	go func() { ended <- server.Serve(forKubelet) }()
	d.log.Info("the driver is up", "name", Name, "node", o.Node, "kubelet", d.endpoint(), "servers", at)
	if err := <-ended; ctx.Err() == nil {
		return err
	}
	return nil
}

// endpoint is where the kubelet looks for plugins, and calls this one.
func (d *Driver) endpoint() string {
	return filepath.Join(d.Kubelet, "plugins_registry", Name+".sock")
}

// listen takes the place of a driver that has ended.
func listen(path string) (net.Listener, error) {
	if err := os.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	return net.Listen("unix", path)
}

// GetInfo tells the kubelet that this is a driver.
func (d *Driver) GetInfo(context.Context, *kubeletpb.InfoRequest) (*kubeletpb.PluginInfo, error) {
	return &kubeletpb.PluginInfo{Type: "CSIPlugin", Name: Name, Endpoint: d.endpoint(), SupportedVersions: []string{"1.0.0"}}, nil
}

// NotifyRegistrationStatus hears whether the kubelet takes the driver.
func (d *Driver) NotifyRegistrationStatus(_ context.Context, s *kubeletpb.RegistrationStatus) (*kubeletpb.RegistrationStatusResponse, error) {
	if !s.PluginRegistered {
		d.log.Error("the kubelet does not take the driver", "err", s.Error)
	}
	return &kubeletpb.RegistrationStatusResponse{}, nil
}

// GetPluginInfo names the driver.
func (d *Driver) GetPluginInfo(context.Context, *spec.GetPluginInfoRequest) (*spec.GetPluginInfoResponse, error) {
	return &spec.GetPluginInfoResponse{Name: Name, VendorVersion: d.Release}, nil
}

// GetPluginCapabilities says that there is nothing but the node's part.
func (d *Driver) GetPluginCapabilities(context.Context, *spec.GetPluginCapabilitiesRequest) (*spec.GetPluginCapabilitiesResponse, error) {
	return &spec.GetPluginCapabilitiesResponse{}, nil
}

// Probe says that the driver lives.
func (d *Driver) Probe(context.Context, *spec.ProbeRequest) (*spec.ProbeResponse, error) {
	return &spec.ProbeResponse{}, nil
}

// NodeGetInfo names the node.
func (d *Driver) NodeGetInfo(context.Context, *spec.NodeGetInfoRequest) (*spec.NodeGetInfoResponse, error) {
	return &spec.NodeGetInfoResponse{NodeId: d.Node}, nil
}

// NodeGetCapabilities says that the driver tells how full volumes are, and sees to fsGroup itself. Volumes need no stage: the mount of a
// node is there before.
func (d *Driver) NodeGetCapabilities(context.Context, *spec.NodeGetCapabilitiesRequest) (*spec.NodeGetCapabilitiesResponse, error) {
	var all []*spec.NodeServiceCapability
	for _, call := range []spec.NodeServiceCapability_RPC_Type{spec.NodeServiceCapability_RPC_GET_VOLUME_STATS, spec.NodeServiceCapability_RPC_VOLUME_MOUNT_GROUP} {
		all = append(all, &spec.NodeServiceCapability{Type: &spec.NodeServiceCapability_Rpc{Rpc: &spec.NodeServiceCapability_RPC{Type: call}}})
	}
	return &spec.NodeGetCapabilitiesResponse{Capabilities: all}, nil
}

// Command is goosefs csi. release is the version of this program.
func Command(release string) *cli.Command {
	folder := &cli.StringFlag{Name: "mounts", Value: "/run/goosefs", Usage: "the `FOLDER` for mounts; one that a restart of the node empties"}
	return &cli.Command{
		Name:      "csi",
		Usage:     "show datasets to the pods of a Kubernetes node",
		UsageText: "goosefs csi [--kubelet FOLDER] [--mounts FOLDER] [--node NAME] [--namespace NAME] [--grants FILE] [--no-images]",
		Description: "The driver " + Name + " mounts, and keeps the mounts while the processes that serve them are replaced: goosefs fuse --driver.\n" +
			"It needs root, and sees the kubelet's folder and that for mounts with their mounts.\n\n" +
			"Examples:\n  goosefs csi --node worker-7\n  goosefs csi end default/hbase",
		Flags: []cli.Flag{
			&cli.StringFlag{Name: "kubelet", Value: "/var/lib/kubelet", Usage: "the `FOLDER` of the kubelet"},
			folder,
			&cli.StringFlag{Name: "node", EnvVars: []string{"NODE_NAME"}, Usage: "the `NAME` of the node"},
			&cli.StringFlag{Name: "namespace", Value: "goosefs-system", Usage: "the `NAME` of the operator's namespace"},
			&cli.StringFlag{Name: "grants", Usage: "the `FILE` with the annotations of the driver's pod, by which the operator accepts volumes that name a bucket"},
			&cli.BoolFlag{Name: "no-images", DisableDefaultText: true, Usage: "show snapshots through FUSE, so that the kernel reads no image that a dataset's owner has made"},
		},
		Action: func(c *cli.Context) error {
			if c.Args().Present() {
				return cli.Exit("goosefs csi: unexpected "+c.Args().First(), 2)
			}
			if c.String("node") == "" {
				return cli.Exit("goosefs csi: name the node by --node, or by the variable NODE_NAME", 2)
			}
			ctx, stop := signal.NotifyContext(c.Context, syscall.SIGINT, syscall.SIGTERM)
			defer stop()
			return failed(Serve(ctx, Options{
				Kubelet: c.String("kubelet"), Mounts: c.String("mounts"), Node: c.String("node"), Release: release, NoImages: c.Bool("no-images"),
				Namespace: c.String("namespace"), Grants: c.String("grants"), Log: slog.New(slog.NewTextHandler(c.App.ErrWriter, nil)),
			}))
		},
		Subcommands: []*cli.Command{{
			Name:        "end",
			Usage:       "have the driver of this node end a mount, whether or not programs use it",
			UsageText:   "goosefs csi end [--mounts FOLDER] NAMESPACE/NAME",
			Description: "The process that serves the mount has to end first. While the mount is there, this waits up to a minute for a driver.\n\nExamples:\n  goosefs csi end default/hbase",
			Flags:       []cli.Flag{folder},
			Action: func(c *cli.Context) error {
				if c.NArg() != 1 {
					return cli.Exit("usage: "+c.Command.UsageText, 2)
				}
				return failed(endMount(c.Context, c.String("mounts"), c.Args().First()))
			},
		}},
	}
}

func failed(err error) error {
	if err == nil {
		return nil
	}
	return cli.Exit("goosefs csi: "+err.Error(), 1)
}

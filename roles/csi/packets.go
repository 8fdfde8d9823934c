package csi

import (
	"errors"
	"net"

	"goosefs/fuse"
	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"

	"google.golang.org/protobuf/proto"
)

var errNoConnection = errors.New("the connection of the mount did not come with the message")

// sendConnection sends a message and the connection of a mount.
func sendConnection(to *net.UnixConn, m proto.Message, c *fuse.Connection) error {
	if err := wire.SendPacket(to, m, c.Device); err != nil {
		return err
	}
	return wire.SendPacket(to, &clusterpb.MountMemory{Point: c.Point}, c.Kept)
}

// receiveConnection receives a message, and the connection if one comes with it.
func receiveConnection(from *net.UnixConn, m proto.Message) (*fuse.Connection, error) {
	device, err := wire.ReceivePacket(from, m)
	if err != nil || device == nil {
		return nil, err
	}
	var memory clusterpb.MountMemory
	kept, err := wire.ReceivePacket(from, &memory)
	if err == nil && kept == nil {
		err = errNoConnection
	}
	if err != nil {
		return nil, errors.Join(err, device.Close())
	}
	return &fuse.Connection{Point: memory.Point, Device: device, Kept: kept}, nil
}

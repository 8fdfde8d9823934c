package write

import (
	"errors"
	"os"
	"strings"
	"testing"

	"goosefs/fuse/draft"
	"goosefs/internal/client"
	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"
	"goosefs/test/rolestest"
)

// The worker on the writer's host gets all of a file. Others get what it has no room for, or takes along when it dies.
func TestWorkerOnThisHostGetsTheFile(t *testing.T) {
	t.Parallel()
	for what, test := range map[string]struct {
		length    int64
		dies, all bool
	}{
		"short": {length: 100, all: true}, "whole blocks": {length: 8 * mib, all: true}, "long": {length: 12*mib + 5, all: true},
		"full": {length: 24 * mib}, "dies": {length: 12 * mib, dies: true},
	} {
		t.Run(what, func(t *testing.T) {
			c := rolestest.Start(t, rolestest.Options{Masters: 1, Workers: 3, BlockSize: mib, Quota: 16 * mib})
			f, data := c.ClientOn(0), randomBytes(1, test.length)
			d, err := draft.New(f, draft.Options{Type: client.MustCache}).Create(t.Context(), "/f", 0)
			for at := 0; at < len(data) && err == nil; at += mib {
				_, err = d.WriteAt(data[at:min(len(data), at+mib)], int64(at))
			}
			if err != nil {
				t.Fatal(err)
			}
			defer d.Close()
			if test.dies {
				stopHolder(t, c)
			}
			if err := d.Publish(t.Context(), "/f"); err != nil {
				t.Fatal(err)
			}
			all := true
			for _, b := range stat(t, f, "/f").Blocks {
				all = all && b.Locations[0].Host == rolestest.WorkerName(0)
			}
			if all != test.all {
				t.Errorf("all blocks are on the writer's host: %t", all)
			}
			same(t, c.Client(), "/f", data)
		})
	}
}

// A writer that has stopped waiting may change its file. A worker that comes to it late keeps nothing of it, nor of a file that is too short.
func TestLentBlockThatIsRefused(t *testing.T) {
	t.Parallel()
	c := rolestest.Start(t, rolestest.Options{Masters: 1, Workers: 1})
	f := c.ClientOn(0)
	put(t, f, "/f", []byte("bytes"), client.CreateOptions{Type: client.CacheThrough})
	at := stat(t, f, "/f").Blocks[0].Locations[0]
	for want, length := range map[string]int64{"stopped waiting": 5, "unexpected EOF": 6} {
		cluster, err1 := f.Cluster(t.Context())
		id, err2 := f.Reserve(t.Context())
		lent, err3 := os.Open(c.Root + "/f")
		conn, err4 := wire.DialHandouts(at.Socket)
		if err := errors.Join(err1, err2, err3, err4); err != nil {
			t.Fatal(err)
		}
		c.Isolate(rolestest.WorkerName(0)) // it asks the masters first
		store := &clusterpb.StoreBlock{BlockId: wire.BlockID(id.ID, 0), Length: length, WorkerId: at.WorkerID}
		sent := errors.Join(wire.SendPacket(conn, &clusterpb.HandoutRequest{ClusterId: cluster.ID, Store: store}, lent), conn.CloseWrite(), lent.Close())
		c.Join(rolestest.WorkerName(0))
		var reply clusterpb.HandoutReply
		_, err := wire.ReceivePacket(conn, &reply)
		if err = errors.Join(sent, err, conn.Close()); err != nil || !strings.Contains(reply.GetRefused(), want) {
			t.Errorf("the worker says %v, want %q; %v", &reply, want, err)
		}
	}
}

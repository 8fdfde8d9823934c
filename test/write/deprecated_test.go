//lint:file-ignore SA1019 these are the calls of a program that was written for a release

package write

import (
	"bytes"
	"testing"

	"goosefs/client"
	"goosefs/roles/rolestest"
	"goosefs/wire/pb"

	"google.golang.org/grpc/mem"
)

func TestDeprecatedRelay(t *testing.T) {
	t.Parallel()
	f := rolestest.Start(t, rolestest.Options{Masters: 1, Workers: 1, BlockSize: blockSize}).Client()
	data := randomBytes(1, blockSize)
	put(t, f, "/f", data, client.CreateOptions{Type: client.MustCache})
	block := stat(t, f, "/f").Blocks[0]
	if where, err := f.Whereabouts(t.Context(), block.ID); err != nil || len(where.GetHolders()) != 1 {
		t.Errorf("the block is at %v, %v", where, err)
	}
	var got []byte
	err := f.Relay(t.Context(), block.Locations[0], &pb.ReadRequest{BlockId: &block.ID, Length: &block.Length}, func(b mem.Buffer) error {
		defer b.Free()
		got = append(got, b.ReadOnlyData()...)
		return nil
	})
	if err != nil || !bytes.Equal(got, data) {
		t.Errorf("%d bytes, %v", len(got), err)
	}
}

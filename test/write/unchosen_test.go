package write

import (
	"testing"

	"goosefs/internal/client"
	"goosefs/internal/wire/pb"
	"goosefs/test/rolestest"
)

// GooseFS's Rust client sends no write type unless its user sets one, and writes only to the cache.
func TestFileWithoutAWriteTypeIsStored(t *testing.T) {
	t.Parallel()
	c := rolestest.Start(t, rolestest.Options{Masters: 1, Workers: 1})
	ctx, f, data := t.Context(), c.Client(), []byte("table")
	cacheOnly := client.SettingsChange{Properties: map[string]string{"goosefs.user.file.writetype.default": "MUST_CACHE"}}
	succeeds(t, f.Mkdir(ctx, "/scratch", client.MkdirOptions{}), f.ChangeSettings(ctx, "/scratch", cacheOnly))
	paths := []string{"/new/dir/f", "/scratch/f"}
	for _, p := range paths {
		_, err := pb.NewFileSystemMasterClientServiceClient(c.Conn(0)).CreateFile(ctx, &pb.CreateFilePRequest{Path: &p, Options: &pb.CreateFilePOptions{Recursive: new(true)}})
		s := stream(t, worker(t, c, 0), block(stat(t, f, p), 0))
		succeeds(t, err, s.Send(chunk(data)))
		end(t, s)
	}
	c.StopMaster(0)
	c.StartMaster(0)
	c.WaitForWorkers(1)
	for _, p := range paths {
		_, err := pb.NewFileSystemMasterClientServiceClient(c.Conn(c.Leader())).CompleteFile(ctx, &pb.CompleteFilePRequest{Path: &p, Options: &pb.CompleteFilePOptions{UfsLength: new(int64(len(data)))}})
		succeeds(t, err)
	}
	succeeds(t, f.Flush(ctx, "/", nil))
	inFolder(t, c, paths[0], data)
	if lacking, err := f.Unstored(ctx, "/"); lacking.CacheOnly != (client.FileTotal{Files: 1, Bytes: 5, Example: paths[1]}) {
		t.Errorf("%#v, %v", lacking, err)
	}
}

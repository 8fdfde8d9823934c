package write

import (
	"io"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"goosefs/internal/client"
	"goosefs/internal/wire/pb"
	"goosefs/test/rolestest"
)

func TestReadWithoutWorkers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const rate = 1 << 20
		c := rolestest.Start(t, rolestest.Options{Masters: 1, Workers: 1, Simulated: true, BlockSize: 4 << 20, ReadThroughRate: rate})
		f, data := c.Client(), randomBytes(1, 20<<20+5)
		for _, name := range []string{"stored", "changed"} {
			if err := os.WriteFile(filepath.Join(c.Root, name), data, 0o644); err != nil {
				t.Fatal(err)
			}
		}
		put(t, f, "/cached", data[:rate], client.CreateOptions{Type: client.MustCache})
		stat(t, f, "/changed")
		c.StopWorker(0)
		began := time.Now()
		same(t, f, "/stored", data)
		if took := time.Since(began); took < 16*time.Second {
			t.Errorf("20 MiB took %v of simulated time at 1 MiB a second", took)
		}
		_, err := get(t, f, "/cached")
		wants(t, err, syscall.EIO, "no available GooseFS worker")
		if err := os.WriteFile(filepath.Join(c.Root, "changed"), data[1:], 0o644); err != nil {
			t.Fatal(err)
		}
		_, err = get(t, f, "/changed")
		wants(t, err, syscall.ESTALE, "changed in UFS")

		// Official clients find the leader in the list of workers, and ask for more than the last block has.
		list, err := pb.NewWorkerManagerMasterClientServiceClient(c.Conn(0)).GetWorkerInfoList(t.Context(), &pb.GetWorkerInfoListPOptions{})
		if all := list.GetWorkerInfos(); err != nil || len(all) != 1 || all[0].GetAddress().GetHost() != "master-0" || all[0].GetAddress().GetRpcPort() != 9200 {
			t.Fatalf("workers: %v, %v", all, err)
		}
		read, err := pb.NewBlockWorkerClient(c.Conn(0)).ReadBlock(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		read.Send(&pb.ReadRequest{BlockId: new(stat(t, f, "/stored").Blocks[5].ID), Offset: new(int64(0)), Length: new(int64(4 << 20))})
		var got []byte
		for err == nil {
			var r *pb.ReadResponse
			r, err = read.Recv()
			got = append(got, r.GetChunk().GetData()...)
		}
		if err != io.EOF || !slices.Equal(got, data[20<<20:]) {
			t.Errorf("the last block: %d bytes, %v", len(got), err)
		}
	})
}

func TestReadThroughCanBeTurnedOff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := rolestest.Start(t, rolestest.Options{Masters: 1, Workers: 1, Simulated: true})
		f := c.Client()
		put(t, f, "/f", randomBytes(1, 100*kib), client.CreateOptions{Type: client.Through})
		c.StopWorker(0)
		_, err := get(t, f, "/f")
		wants(t, err, syscall.EIO, "no available GooseFS worker")
	})
}

func TestHealthNamesFaultsAndFallsSilent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := rolestest.Start(t, rolestest.Options{Masters: 1, Workers: 1, Simulated: true, WorkerTimeout: 5 * time.Minute})
		f, folder := c.Client(), t.TempDir()
		want := func(when string, atRisk int64, kinds ...string) {
			t.Helper()
			time.Sleep(30 * time.Second)
			h, err := f.Health(t.Context(), true)
			var got []string
			for _, fault := range h.Faults {
				got = append(got, fault.Kind)
			}
			_, lost, lostErr := f.LostFiles(t.Context(), 10)
			if err != nil || lostErr != nil || !slices.Equal(got, kinds) || h.FilesAtRisk != atRisk || lost != atRisk {
				t.Errorf("%s: %+v, %d lost, %v, %v", when, h, lost, err, lostErr)
			}
		}
		if err := f.Mount(t.Context(), "/source", folder, client.MountOptions{}); err != nil {
			t.Fatal(err)
		}
		put(t, f, "/only-cached", randomBytes(1, 100*kib), client.CreateOptions{Type: client.MustCache})
		put(t, f, "/persisted", randomBytes(1, 100*kib), client.CreateOptions{Type: client.AsyncThrough})
		want("at first", 0)

		os.Rename(folder, folder+".away")
		want("the source is away", 0, "source")
		os.Rename(folder+".away", folder)
		want("the source is back", 0)

		c.StopWorker(0)
		want("the worker is stopped", 1, "data_at_risk", "lost_worker")
		if err := f.Decommission(t.Context(), "worker-0:9203", false); err != nil {
			t.Fatal(err)
		}
		want("it is said to be gone", 1, "data_at_risk")
		c.StartWorker(0)
		want("it is back", 0)
	})
}

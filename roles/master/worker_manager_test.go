package master

import (
	"testing"
	"testing/synctest"
	"time"

	"goosefs/internal/wire/clusterpb"
	"goosefs/internal/wire/pb"
	"goosefs/roles/master/core"
	"goosefs/roles/master/workers"
)

// Official clients that are told of no worker never ask again, so a worker that restarts is waited for, for a while.
func TestRestartingWorkerIsWaitedFor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := workers.New(time.Minute, 100, time.Now())
		s := &workerManagerService{core: &core.Core{Workers: r, Now: time.Now, Started: time.Now()}}
		report := func() *workers.Session {
			on := workers.NewSession()
			r.Report(on, &clusterpb.WorkerReport{WorkerId: 1, Host: "w1", RpcPort: 9203}, time.Now())
			return on
		}
		time.Sleep(time.Hour) // of the test's own clock
		r.CloseSession(report())
		back := make(chan *workers.Session, 1)
		time.AfterFunc(20*time.Second, func() { back <- report() })
		list, err := s.GetWorkerInfoList(t.Context(), &pb.GetWorkerInfoListPOptions{})
		if err != nil || len(list.GetWorkerInfos()) != 1 {
			t.Errorf("a client that came during the restart sees %v, %v", list.GetWorkerInfos(), err)
		}
		r.CloseSession(<-back)
		gone := time.Now()
		list, err = s.GetWorkerInfoList(t.Context(), &pb.GetWorkerInfoListPOptions{})
		if waited := time.Since(gone); err != nil || len(list.GetWorkerInfos()) != 0 || waited != workerRestart {
			t.Errorf("after %s without a worker: %v, %v", waited, list.GetWorkerInfos(), err)
		}
	})
}

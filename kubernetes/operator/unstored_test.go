package operator

import (
	"context"
	"log/slog"
	"slices"
	"sync/atomic"
	"testing"

	goosefs "goosefs/client"
	"goosefs/wire"
	"goosefs/wire/clusterpb"

	appsv1 "k8s.io/api/apps/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"
)

type parkedMaster struct {
	clusterpb.UnimplementedWritebackServer
	parked atomic.Int64
}

func (m *parkedMaster) Backlog(context.Context, *clusterpb.BacklogRequest) (*clusterpb.BacklogReport, error) {
	return &clusterpb.BacklogReport{Mounts: []*clusterpb.MountBacklog{{Path: "/data", Changes: m.parked.Load(), Parked: m.parked.Load()}}}, nil
}

// deletedWithParked is a bench whose runtime runs, has a parked change, and was deleted.
func deletedWithParked(t *testing.T) (*bench, *parkedMaster) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	b, m, net := newBench(t), &parkedMaster{}, wire.NewMemory()
	b.round()
	set := &appsv1.StatefulSet{ObjectMeta: at("d-master")}
	must(b.Get(t.Context(), client.ObjectKeyFromObject(set), set))
	set.Status.ReadyReplicas = 1
	must(b.Status().Update(t.Context(), set))

	m.parked.Store(1)
	masters := []string{"d-master-0:26000"}
	l, err := net.Host("d-master-0").Listen(masters[0])
	must(err)
	server := wire.NewServer(slog.New(slog.DiscardHandler))
	clusterpb.RegisterWritebackServer(server, m)
	go server.Serve(l)
	t.Cleanup(server.Stop)
	fs, err := goosefs.New(goosefs.Config{Masters: masters, Network: net.Host("operator")})
	must(err)
	t.Cleanup(func() { fs.Close() })
	b.sessions.all = map[string]*session{"ns/d": {masters: masters, fs: fs}}

	must(b.deleteExactly(t.Context(), b.runtime))
	b.deleted = nil
	if b.round(); len(b.deleted) > 0 {
		t.Fatalf("%v went with a change pending", b.deleted)
	}
	must(b.Get(t.Context(), client.ObjectKeyFromObject(b.runtime), b.runtime))
	return b, m
}

func TestRemovalWaitsForPendingChanges(t *testing.T) {
	b, m := deletedWithParked(t)
	m.parked.Store(0)
	if b.round(); !slices.Contains(b.deleted, "StatefulSet d-master") {
		t.Errorf("only %v went", b.deleted)
	}
}

func TestAnnotationDiscardsPendingChanges(t *testing.T) {
	b, _ := deletedWithParked(t)
	b.runtime.SetAnnotations(map[string]string{discardPending: "true"})
	if err := b.Update(t.Context(), b.runtime); err != nil {
		t.Fatal(err)
	}
	if b.round(); !slices.Contains(b.deleted, "StatefulSet d-master") {
		t.Errorf("only %v went", b.deleted)
	}
}

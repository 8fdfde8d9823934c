package client

import (
	"context"
	"errors"
	"syscall"
	"testing"
	"testing/synctest"

	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"
	"goosefs/internal/wire/history"
	"goosefs/internal/wire/pb"

	"google.golang.org/grpc"
)

func TestConnectionFindsTheLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPlay(t, 3, 2)
		p.lead(2)
		c := p.connection()
		if workers, err := c.Workers(t.Context()); err != nil || len(workers) != 2 || c.masters.leader() != "m2:9200" {
			t.Errorf("%d workers from %q, %v", len(workers), c.masters.leader(), err)
		}
	})
}

func TestStoppedConnectionBeginsNoWork(t *testing.T) {
	c := newPlay(t, 0, 0).connection()
	bound := c.bound(history.NewBinding(history.Of("cluster", 0)))
	c.stop()
	bound.background(func(context.Context) { t.Error("work began after the stop") })
	c.close()
}

// refusingObjects is an object service that takes no bytes with a request.
type refusingObjects struct {
	clusterpb.UnimplementedObjectsServer
}

func (refusingObjects) PutObject(context.Context, *clusterpb.PutObjectRequest) (*pb.GetStatusPResponse, error) {
	return nil, wire.Status(syscall.E2BIG)
}

func TestObjectsNoteRefusedContent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPlay(t, 0, 0)
		p.serve("m0", 9200, func(s *grpc.Server) { clusterpb.RegisterObjectsServer(s, refusingObjects{}) })
		o := Objects{p.connection(), new(reserved)}
		_, err := o.PutObject(t.Context(), &clusterpb.PutObjectRequest{Path: "/a"})
		if !errors.Is(err, syscall.E2BIG) || o.reserved.contentRefused.Load() == 0 {
			t.Errorf("the refusal is not noted: %v", err)
		}
	})
}

func TestHandOverNeedsAnotherWorker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPlay(t, 1, 1)
		p.lead(0)
		c := p.connection()
		w := WorkerCalls{c, newWorkers(c)}
		if err := w.HandOver(t.Context(), 1, 7); !errors.Is(err, syscall.ENOENT) {
			t.Errorf("the only worker hands over: %v", err)
		}
	})
}

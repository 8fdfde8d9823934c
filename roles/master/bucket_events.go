package master

import (
	"context"
	"net/http"

	"goosefs/metastore"
	"goosefs/roles/master/internal/core"
	"goosefs/roles/master/internal/events"
	"goosefs/ufs"
	"goosefs/ufs/limit"
	"goosefs/ufs/scheme"
	"goosefs/wire/clusterpb"
)

func eventQueues(co *core.Core, t *core.Term) events.Queues {
	return events.Queues{
		Mounts: co.Store.Mounts, Apply: t.Hints.Apply, Failures: &t.QueueFailures, Log: co.Log,
		Source: func(mount metastore.Mount) (string, map[string]string) {
			uri, options, _ := co.Sources.ForWorkers(mount)
			if limit.Allowed(uri, options) != nil {
				return uri, nil
			}
			return uri, options
		},
		Open: func(uri string, options map[string]string) (ufs.EventQueue, error) {
			return scheme.OpenQueue(uri, options, co.Log)
		},
	}
}

// Events returns the HTTP endpoint for the notifications of buckets. A master that does not lead forwards them.
func (m *Master) Events() http.Handler {
	return events.Endpoint{Token: m.options.EventsToken, Take: m.takeEvents}
}

func (m *Master) takeEvents(ctx context.Context, keys []events.Key) error {
	if t := m.core.CurrentTerm(); t != nil {
		return t.Hints.Add(keys)
	}
	conn, err := m.core.Quorum.LeaderConn()
	if err != nil {
		return err
	}
	req := &clusterpb.ForwardEventsRequest{}
	for _, k := range keys {
		req.Keys = append(req.Keys, &clusterpb.BucketKey{Bucket: k.Bucket, Name: k.Name})
	}
	_, err = clusterpb.NewStandbyClient(conn).ForwardEvents(ctx, req)
	return err
}

// ForwardEvents takes the keys that another master was notified of.
func (s *standbyService) ForwardEvents(_ context.Context, req *clusterpb.ForwardEventsRequest) (*clusterpb.ForwardEventsReply, error) {
	t, err := s.leads()
	if err != nil {
		return nil, err
	}
	var keys []events.Key
	for _, k := range req.GetKeys() {
		keys = append(keys, events.Key{Bucket: k.GetBucket(), Name: k.GetName()})
	}
	return &clusterpb.ForwardEventsReply{}, t.Hints.Add(keys)
}

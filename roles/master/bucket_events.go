package master

import (
	"context"
	"net/http"

	"goosefs/internal/wire/clusterpb"
	"goosefs/metastore"
	"goosefs/roles/master/core"
	"goosefs/roles/master/metasync"
	"goosefs/ufs"
	"goosefs/ufs/link"
	"goosefs/ufs/scheme"
)

func eventQueues(co *core.Core, t *core.Term) metasync.EventQueues {
	return metasync.EventQueues{
		Mounts: co.Store.Mounts, Apply: t.Hints.Apply, Failures: &t.QueueFailures, Log: co.Log,
		Source: func(mount metastore.Mount) (string, map[string]string) {
			uri, options, _ := co.Sources.ForWorkers(mount)
			if link.Allowed(uri, options) != nil {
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
	return metasync.EventEndpoint{Token: m.options.EventsToken, Take: m.takeEvents}
}

func (m *Master) takeEvents(ctx context.Context, keys []metasync.EventKey) error {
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
	var keys []metasync.EventKey
	for _, k := range req.GetKeys() {
		keys = append(keys, metasync.EventKey{Bucket: k.GetBucket(), Name: k.GetName()})
	}
	return &clusterpb.ForwardEventsReply{}, t.Hints.Add(keys)
}

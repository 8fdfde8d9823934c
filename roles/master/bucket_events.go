package master

import (
	"context"
	"net/http"

	"goosefs/metastore"
	"goosefs/roles/master/internal/events"
	"goosefs/ufs"
	"goosefs/ufs/limit"
	"goosefs/ufs/scheme"
	"goosefs/wire/clusterpb"
)

func (m *Master) newHints() *events.Hints {
	return events.NewHints(events.Options{Namespace: m.store, Look: m.metadata.SyncKey, Log: m.log})
}

func (m *Master) eventQueues(t *term) events.Queues {
	return events.Queues{
		Mounts: m.store.Mounts, Take: t.hints.Add, Log: m.log,
		Source: func(mount metastore.Mount) (string, map[string]string) {
			uri, options, _ := m.sources.forWorkers(mount)
			if limit.Allowed(uri, options) != nil {
				return uri, nil
			}
			return uri, options
		},
		Open: func(uri string, options map[string]string) (ufs.EventQueue, error) {
			return scheme.OpenQueue(uri, options, m.log)
		},
	}
}

// Events returns the HTTP endpoint for the notifications of buckets. A master that does not lead forwards them.
func (m *Master) Events() http.Handler {
	return events.Endpoint{Token: m.options.EventsToken, Take: m.takeEvents}
}

func (m *Master) takeEvents(ctx context.Context, keys []events.Key) error {
	if t := m.currentTerm(); t != nil {
		return t.hints.Add(keys)
	}
	conn, err := m.quorum.LeaderConn()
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
	return &clusterpb.ForwardEventsReply{}, t.hints.Add(keys)
}

package master

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"goosefs/internal/conf"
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

// defaultFollowInterval is the sync interval of a [metastore.Mount.Followed] source for which nothing is set.
const defaultFollowInterval = time.Minute

func followInterval(c *conf.Conf) time.Duration {
	if c.Set(core.SyncIntervalProperty) {
		return c.Duration(core.SyncIntervalProperty)
	}
	return defaultFollowInterval
}

// followsNew reports whether a source that is mounted now is to be followed. Frozen trees, snapshots and commits of the hub never change.
func followsNew(co *core.Core, kind string) bool {
	return co.Options.FollowInterval != 0 && kind != scheme.KindFrozen && kind != scheme.KindSnapshot && kind != scheme.KindHub
}

// RefreshesInBackground reports whether the leader compares what is in use with its source by itself, at a sync interval.
func RefreshesInBackground(interval time.Duration) bool { return metasync.MaxAge(interval).Refreshed() }

// outOfServiceFile is a file in the journal's folder that says why this master must not serve again as it is.
const outOfServiceFile = "OUT-OF-SERVICE"

// takeOutOfService leaves the marker, and is the error to end with.
func (m *Master) takeOutOfService(why string) error {
	path := filepath.Join(m.options.JournalDir, outOfServiceFile)
	err := os.WriteFile(path, []byte(why+"\n"), 0o600)
	return errors.Join(outOfService(path, why), err)
}

// checkInService refuses a folder with a marker.
func checkInService(journal string) error {
	path := filepath.Join(journal, outOfServiceFile)
	why, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	return outOfService(path, strings.TrimSpace(string(why)))
}

func outOfService(path, why string) error {
	return &fs.PathError{Op: "serve", Path: path, Err: &outOfServiceError{why}}
}

// outOfServiceError says why a master may not serve.
type outOfServiceError struct{ why string }

func (e *outOfServiceError) Error() string {
	return fmt.Sprintf("this master is out of service: %s. Run: goosefs fsadmin journal rejoin (empties its folders; it joins the other masters again)", e.why)
}

func (e *outOfServiceError) Unwrap() error { return syscall.EBADMSG }

package roles

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"

	"goosefs/roles/internal/job"
)

// offer gives this host's programs the source: as a mount, or as an endpoint. withdraw takes it away, and reports whether writes may
// have been lost on their way to the cache. It is never nil.
func (h *jobHost) offer(ctx context.Context) (endpoint *job.Endpoint, withdraw func() error, err error) {
	if h.request.S3Path == "" {
		withdraw, err = h.offerMount(ctx)
		return nil, withdraw, err
	}
	withdraw = func() error {
		h.cluster.stopProxy()
		return nil
	}
	if err := errors.Join(h.cluster.proxy.Ready(ctx), h.folder.Mounted(h.Writable)); err != nil {
		return nil, withdraw, err
	}
	if !h.quiet {
		h.say("%s is served as s3:/%s at http://%s; %s", h.Shown(), h.request.S3Path, h.cluster.proxyAt, h.whereabouts(false))
	}
	return &job.Endpoint{Port: h.cluster.proxyAt.(*net.TCPAddr).Port, Key: h.key.ID, Secret: h.key.Secret}, withdraw, nil
}

func (h *jobHost) offerMount(ctx context.Context) (unmount func() error, err error) {
	var defaults []string
	if _, _, inCluster := h.Cluster(); !inCluster {
		defaults = h.ownOptions()
	}
	holding, release := context.WithCancel(ctx)
	ready, ended := make(chan struct{}), make(chan error, 1)
	go func() {
		err := h.hold(holding, h.holder, defaults, func() { close(ready) })
		if err == nil && holding.Err() == nil {
			err = fmt.Errorf("%s was unmounted while the program ran", h.Point)
		}
		ended <- err
	}()
	select {
	case <-ready:
	case err := <-ended:
		release()
		return func() error { return nil }, cmp.Or(err, ctx.Err())
	}
	return func() error {
		release()
		switch err := <-ended; {
		case err != nil:
			return fmt.Errorf("%w; see %s", err, h.folder.Log())
		case h.leftOpen && h.Writable:
			return fmt.Errorf("processes that the program has left behind still use %s, so their writes may be incomplete; see %s", h.Point, h.folder.Log())
		}
		return nil
	}, nil
}

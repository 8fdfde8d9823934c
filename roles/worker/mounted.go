package worker

import (
	"context"
	"io"
	"io/fs"
	"strings"
	"sync/atomic"
	"time"

	"goosefs/internal/secrets"
	"goosefs/internal/wire/clusterpb"
	"goosefs/roles/worker/fill"
	"goosefs/ufs"
	"goosefs/ufs/frozen"
	"goosefs/ufs/link"
	"goosefs/ufs/pool"

	"golang.org/x/sync/singleflight"
)

// mounted is an open under file system, for as long as its mount stays as it is.
type mounted struct {
	pool.Source
	uri     string
	options map[string]string

	link    *link.Link // nil outside of every mount
	builtIn bool       // the under file system uses the link by itself

	toSource, toPeers, toParts fill.Route

	lastFetched atomic.Pointer[source] // a file to probe
	probes      singleflight.Group

	// Only [Worker.watchOutages] uses these.
	outageLog link.OutageLog
	probed    time.Time
}

func newMounted(reply *clusterpb.FileSource) *mounted {
	m := &mounted{uri: reply.GetUfs(), options: reply.GetOptions()}
	m.toPeers.Kind, m.toParts.Kind = fill.Peer, fill.Parts
	return m
}

// connect gives the mount its under file system. One without a link of its own has no other connection to try, so its requests may be
// silent until the deadline.
func (m *mounted) connect(u ufs.UFS, deadline time.Duration) {
	m.link, m.builtIn = link.Of(u, link.Options{Silence: deadline})
	m.toSource.Link = m.link
	m.Open(u)
}

// openRange opens a range of the file over its mount's link. proven reports whether bytes may be used before the range ends.
func (s *source) openRange(ctx context.Context, off, n int64) (r io.ReadCloser, proven bool, err error) {
	open := func(ctx context.Context) (io.ReadCloser, error) {
		r, err := s.UFS().Open(ctx, s.GetName(), ufs.Version(s.GetVersion()), off, n)
		proven = err == nil && proves(r)
		return r, err
	}
	if s.builtIn || frozen.Is(s.uri) { // an image is read from the sources of its files
		r, err = open(ctx)
	} else {
		r, err = s.link.Open(ctx, n, open)
	}
	if reason, bare := err.(*ufs.Reason); bare {
		err = &fs.PathError{Op: "open", Path: strings.TrimSuffix(secrets.MaskURI(s.uri), "/") + "/" + s.GetName(), Err: reason}
	}
	return r, proven, err
}

package mount

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"goosefs/ufs"
	"goosefs/ufs/link"
	"goosefs/ufs/scheme"
)

const (
	// probeLimit is how long a source may take to show that it can be read.
	probeLimit = 20 * time.Second
	// firstEntryLimit is how long a bucket is given to show that it is empty.
	firstEntryLimit = 3 * time.Second
)

var errIsFile = errors.New("it is a file; name the folder that it is in")

// ProbeSource is [Request.Probe] for a source that is not mounted by a request.
func ProbeSource(ctx context.Context, source string, options map[string]string, say func(format string, args ...any)) error {
	_, err := Request{Source: source}.Probe(ctx, options, say)
	return err
}

// Probe reads the top of the source, so that a wrong name or key is an error of the command and not of the first ls. It returns the
// identity that [Take] wants. options are all those of the source; it adds those that hold the source to its present state, see
// [ufs.Pinner]. A source that is down is no error if it has been mounted before. say gets warnings.
func (r Request) Probe(ctx context.Context, options map[string]string, say func(format string, args ...any)) (Identity, error) {
	unused, err := scheme.Check(r.Source, r.Options)
	if err != nil {
		return Identity{}, err
	}
	if len(unused) > 0 {
		say("warning: options without effect on this source: %s", strings.Join(unused, ", "))
	}
	u, _, err := scheme.Open(r.Source, options)
	if err != nil {
		return Identity{}, err
	}
	defer release(u)
	ctx, cancel := link.WithPagedTimeout(ctx, probeLimit)
	defer cancel()
	var pins map[string]string
	if pinner, able := u.(ufs.Pinner); able {
		pins, err = pinner.Pin(ctx)
	}
	if len(pins) > 0 { // read it as it is going to be opened
		maps.Copy(options, pins)
		if u, _, err = scheme.Open(r.Source, options); err != nil {
			return Identity{}, err
		}
		defer release(u)
	}
	empty := false
	if err == nil {
		empty, err = readTop(ctx, u)
	}
	if empty && isObject(ctx, r.Source, options) {
		err = errIsFile
	}
	silent := err != nil && errors.Is(ctx.Err(), context.DeadlineExceeded)
	if silent || ufs.Retryable(err) {
		if known, found := r.mountedBefore(u, options); found {
			say("warning: %s does not answer, so the mount shows what is cached: %v", r.Shown(), err)
			maps.Copy(options, known.Pins)
			return known, nil
		}
	}
	switch {
	case silent:
		return Identity{}, fmt.Errorf("cannot mount %s: no answer within %s: %w", r.Shown(), probeLimit, err)
	case err != nil:
		return Identity{}, fmt.Errorf("cannot mount %s: %w", r.Shown(), err)
	case empty && !r.Writable && !r.Frozen():
		say("warning: %s is empty", r.Shown())
	}
	return r.identify(u, options, pins), nil
}

// mountedBefore finds the state of the source that was mounted last.
func (r Request) mountedBefore(u ufs.UFS, options map[string]string) (last Identity, found bool) {
	var latest time.Time
	for _, c := range candidates(r.Cache, "") {
		pinned := maps.Clone(options)
		maps.Copy(pinned, c.Pins)
		id := r.identify(u, pinned, c.Pins)
		record, err := os.Stat(filepath.Join(c.dir, recordFile))
		if err == nil && strings.HasPrefix(c.dir, r.stem(id)+".") && record.ModTime().After(latest) {
			last, found, latest = id, true, record.ModTime()
		}
	}
	return last, found
}

// readTop reads the first entry of a source. That only tells whether a bucket is empty, so one that has shown its top is not waited for.
func readTop(ctx context.Context, u ufs.UFS) (empty bool, err error) {
	info, err := link.PingTop(ctx, u)
	if err != nil {
		return false, err
	}
	if !info.Dir {
		return false, errIsFile
	}
	listing, cancel := ctx, func() {}
	if _, bucket := u.(ufs.KeyReader); bucket {
		listing, cancel = context.WithTimeout(ctx, firstEntryLimit)
	}
	defer cancel()
	for _, err := range u.List(listing, "") {
		if listing.Err() != nil && ctx.Err() == nil {
			err = nil
		}
		return false, err
	}
	return true, nil
}

// isObject says whether a source without entries is a file in its parent: to a bucket each key is also an empty prefix.
func isObject(ctx context.Context, source string, options map[string]string) bool {
	parent, name := path.Split(source)
	if name == "" || strings.HasSuffix(parent, "//") {
		return false
	}
	u, _, err := scheme.Open(parent, options)
	if err != nil {
		return false
	}
	defer release(u)
	info, err := u.Stat(ctx, name)
	return err == nil && !info.Dir
}

func release(u ufs.UFS) {
	if closer, ok := u.(io.Closer); ok {
		closer.Close()
	}
}

// Identity tells a source from others of the same name.
type Identity struct {
	Text string
	Pins map[string]string // options that hold the source to one of its states
}

// identify returns the identity of a request's folders. All snapshots of a source have the same, so they share a cache. But a
// folder for one snapshot, stored by release 0.4, may have its only bytes.
func (r Request) identify(u ufs.UFS, options, pins map[string]string) Identity {
	of := func(suffix string) Identity {
		return Identity{identity(strings.TrimRight(r.Source, "/")+suffix, u, options, pins), pins}
	}
	if !r.Frozen() {
		return of("")
	}
	if own := of("\x00" + r.Snapshot); len(candidates(r.Cache, filepath.Base(r.stem(own))+".")) > 0 {
		return own
	}
	return of("\x00")
}

// identity is equal for sources that have the same files. A URI is not enough: other stores have buckets of that name, and must get neither
// its cached bytes nor its pending changes. u is the open source, options are all its options, and pins those that choose one of its states.
func identity(uri string, u ufs.UFS, options, pins map[string]string) string {
	parts := []string{strings.TrimRight(uri, "/")}
	if store, ok := u.(interface{ Endpoint() string }); ok && !strings.HasSuffix(store.Endpoint(), ".amazonaws.com") { // Amazon's all have the same buckets
		parts = append(parts, store.Endpoint())
	}
	hadoop := strings.HasPrefix(strings.ToLower(uri), "hdfs://") // where a configuration says what a name service is
	if hadoop {
		parts = append(parts, os.Getenv("HADOOP_CONF_DIR"))
	}
	for _, name := range slices.Sorted(maps.Keys(options)) {
		if pins[name] != "" || hadoop && (strings.Contains(name, "rpc-address") || strings.HasSuffix(name, "hdfs.configuration")) {
			parts = append(parts, options[name])
		}
	}
	return strings.Join(parts, "\x00")
}

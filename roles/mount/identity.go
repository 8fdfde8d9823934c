package mount

import (
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"goosefs/ufs"
)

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

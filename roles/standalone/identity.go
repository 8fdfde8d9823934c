package standalone

import (
	"maps"
	"os"
	"slices"
	"strings"

	"goosefs/ufs"
)

// Identity tells a source from others of the same name.
type Identity struct {
	Text string
	Pins map[string]string // options that hold the source to one of its states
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

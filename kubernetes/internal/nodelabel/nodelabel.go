// Package nodelabel decides the labels by which nodes say what they have of a dataset. They are state of the operator that needs no
// storage, that the scheduler can use, and that goes with a node.
//
//	cache.goosefs.io/NAMESPACE.NAME     a worker here has cached something
//	mount.goosefs.io/NAMESPACE.NAME     pods here need the mount, which is on demand
//	worker-N.goosefs.io/NAMESPACE.NAME  the folders of worker N are here: "home" if it is to return, "left" if they are to be removed
//	worker.goosefs.io/NAMESPACE.NAME    "home" if that is so for any worker, otherwise "left"
package nodelabel

import (
	"crypto/sha256"
	"encoding/hex"
	"strconv"
	"strings"

	"k8s.io/apimachinery/pkg/types"
)

const (
	domain      = ".goosefs.io/"
	longestName = 63 // behind the slash
)

func key(kind string, dataset types.NamespacedName) string {
	name := dataset.Namespace + "." + dataset.Name
	if len(name) > longestName {
		sum := sha256.Sum256([]byte(name))
		name = name[:longestName-17] + "." + hex.EncodeToString(sum[:8])
	}
	return kind + domain + name
}

// Cache is the label of nodes that cache a dataset.
func Cache(dataset types.NamespacedName) string { return key("cache", dataset) }

// Mount is the label of nodes that get a mount on demand. Its value is "true".
func Mount(dataset types.NamespacedName) string { return key("mount", dataset) }

// Workers is the label of nodes that have the folders of any worker.
func Workers(dataset types.NamespacedName) string { return key("worker", dataset) }

// ofWorker turns the label of [Workers] into that of one worker.
func ofWorker(workers string, n int) string {
	return "worker-" + strconv.Itoa(n) + strings.TrimPrefix(workers, "worker")
}

// workerOf inverts ofWorker.
func workerOf(workers, label string) (n int, ok bool) {
	kind, _, _ := strings.Cut(label, ".")
	n, err := strconv.Atoi(strings.TrimPrefix(kind, "worker-"))
	return n, err == nil && label == ofWorker(workers, n)
}

// Changes are new values of labels, by node and label. An empty value removes the label.
type Changes map[string]map[string]string

// Set adds a change.
func (c Changes) Set(node, label, value string) {
	if c[node] == nil {
		c[node] = map[string]string{}
	}
	c[node][label] = value
}

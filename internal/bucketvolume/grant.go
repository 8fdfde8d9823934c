package bucketvolume

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// A Grant is the operator's permission for the driver of one node to show a dataset to some pods, as their volume.
//
// The driver cannot decide that: only the operator knows whether the volume was refused, which keys it has, and whether its latest edit is
// in force. A grant is an annotation of the driver's pod, which the kubelet writes to a file. So the driver needs no access to Kubernetes.
type Grant struct {
	Dataset string
	Pods    []string // their UIDs
}

// GrantPrefix begins the names of the annotations.
const GrantPrefix = "volume.goosefs.io/"

// GrantKey returns the name of the annotation for a PersistentVolume.
func GrantKey(volume string) string {
	sum := sha256.Sum256([]byte(volume))
	return fmt.Sprintf("%s%x", GrantPrefix, sum[:16])
}

// String returns the value of the annotation. It is empty for a grant that allows nothing.
func (g Grant) String() string {
	if g.Dataset == "" || len(g.Pods) == 0 {
		return ""
	}
	return g.Dataset + " " + strings.Join(slices.Sorted(slices.Values(g.Pods)), " ")
}

// Granted returns the dataset that a pod may have as a PersistentVolume, or "". annotations is the kubelet's file.
func Granted(annotations, volume, pod string) string {
	for line := range strings.Lines(annotations) {
		if quoted, found := strings.CutPrefix(strings.TrimSpace(line), GrantKey(volume)+"="); found {
			value, _ := strconv.Unquote(quoted)
			if words := strings.Fields(value); len(words) > 1 && slices.Contains(words[1:], pod) {
				return words[0]
			}
		}
	}
	return ""
}

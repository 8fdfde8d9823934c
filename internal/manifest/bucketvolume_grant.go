package manifest

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// A VolumeGrant is the operator's permission for the driver of one node to show a dataset to some pods, as their volume.
//
// The driver cannot decide that: only the operator knows whether the volume was refused, which keys it has, and whether its latest edit is
// in force. A grant is an annotation of the driver's pod, which the kubelet writes to a file. So the driver needs no access to Kubernetes.
type VolumeGrant struct {
	Dataset string
	Pods    []string // their UIDs
}

// VolumeGrantPrefix begins the names of the annotations.
const VolumeGrantPrefix = "volume.goosefs.io/"

// VolumeGrantKey returns the name of the annotation for a PersistentVolume.
func VolumeGrantKey(volume string) string {
	sum := sha256.Sum256([]byte(volume))
	return fmt.Sprintf("%s%x", VolumeGrantPrefix, sum[:16])
}

// String returns the value of the annotation. It is empty for a grant that allows nothing.
func (g VolumeGrant) String() string {
	if g.Dataset == "" || len(g.Pods) == 0 {
		return ""
	}
	return g.Dataset + " " + strings.Join(slices.Sorted(slices.Values(g.Pods)), " ")
}

// VolumeGranted returns the dataset that a pod may have as a PersistentVolume, or "". annotations is the kubelet's file.
func VolumeGranted(annotations, volume, pod string) string {
	for line := range strings.Lines(annotations) {
		if quoted, found := strings.CutPrefix(strings.TrimSpace(line), VolumeGrantKey(volume)+"="); found {
			value, _ := strconv.Unquote(quoted)
			if words := strings.Fields(value); len(words) > 1 && slices.Contains(words[1:], pod) {
				return words[0]
			}
		}
	}
	return ""
}

package plan

import (
	"fmt"
	"path"
	"strings"

	corev1 "k8s.io/api/core/v1"
)

// A Journal is what is known of the journal of one master while none leads.
type Journal struct {
	Master    string // its pod
	Answers   bool   // a master runs at its address
	Kept      bool   // that master has the journal
	Elsewhere string // where the journal may still be, if that master lacks it: see [Cluster.JournalElsewhere]
}

// NextRecovery decides whether a cluster without a quorum is recovered from the first of the journals, which is the newest. That loses
// changes which only another journal has, so each of the others must be at hand or gone for good. why is for people.
func NextRecovery(journals []Journal) (now bool, why string) {
	survivor := journals[0].Master
	var gone, doubts []string
	for _, j := range journals[1:] {
		switch {
		case !j.Answers:
			doubts = append(doubts, j.Master+" does not answer")
		case j.Kept:
		case j.Elsewhere != "":
			doubts = append(doubts, fmt.Sprintf("the journal of %s may still be %s", j.Master, j.Elsewhere))
		default:
			gone = append(gone, j.Master)
		}
	}
	switch {
	case len(doubts) > 0:
		return false, fmt.Sprintf("no master leads: %s. Bring the masters back. If their journals are lost for good, run: kubectl exec %s -- goosefs fsadmin journal recover",
			strings.Join(doubts, "; "), survivor)
	case len(gone) == 0:
		return false, "no master leads, although all have their journals: see the logs of the masters"
	}
	return true, fmt.Sprintf("the journals of %s are gone: the cluster is recovered from %s", strings.Join(gone, " and "), survivor)
}

// JournalElsewhere says where the earlier journal of a master's pod may still be, if the pod runs without it. It is empty if there is no
// such place. volumes are those of the Kubernetes, and nodes counts its nodes.
func (c Cluster) JournalElsewhere(pod *corev1.Pod, volumes []corev1.PersistentVolume, nodes int) string {
	switch v := c.journalVolume(pod); {
	case v == nil, v.EmptyDir != nil: // it went with the earlier pod
	case v.PersistentVolumeClaim != nil:
		for _, pv := range volumes {
			of := pv.Spec.ClaimRef
			if of == nil || of.Namespace != pod.Namespace || of.Name != v.PersistentVolumeClaim.ClaimName {
				continue
			}
			if pv.Status.Phase != corev1.VolumeBound {
				return "on the volume " + pv.Name + " of its earlier claim"
			}
			if pv.Spec.HostPath != nil && pv.Spec.NodeAffinity == nil && nodes > 1 {
				return "in " + pv.Spec.HostPath.Path + " of another node"
			}
		}
	case v.HostPath != nil:
		if nodes > 1 {
			return "in " + v.HostPath.Path + " of another node"
		}
	default:
		return "on its volume " + v.Name
	}
	return ""
}

// journalVolume is the volume that a master's pod has its journal on; nil if that is in the container.
func (c Cluster) journalVolume(pod *corev1.Pod) (volume *corev1.Volume) {
	folder := c.journalFolder()
	var nearest corev1.VolumeMount
	for _, container := range pod.Spec.Containers {
		for _, m := range container.VolumeMounts {
			if container.Name == roleMaster && strings.HasPrefix(folder+"/", path.Clean(m.MountPath)+"/") && len(m.MountPath) > len(nearest.MountPath) {
				nearest = m
			}
		}
	}
	for i, v := range pod.Spec.Volumes {
		if v.Name == nearest.Name {
			volume = &pod.Spec.Volumes[i]
		}
	}
	return volume
}

// A History names the journal that a cluster works on.
type History struct {
	Cluster   string `json:"cluster"`
	Recovered string `json:"recovered,omitempty"` // the time of its last recovery
}

// LossSince says what may have been lost since the cluster had an earlier history; empty: nothing.
func (h History) LossSince(earlier History) string {
	switch {
	case earlier.Cluster == "" || earlier == h:
		return ""
	case earlier.Cluster != h.Cluster:
		return "all masters lost their journals, and the namespace began anew: files that had not reached the under file system are lost"
	}
	return "the cluster was recovered from one master at " + h.Recovered + ": the last changes before that may be lost, and goosefs fs resolve lists renames and removals that were parked"
}

package plan

import (
	"path"
	"strconv"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// Where Kubernetes has no default storage class, a journal is a folder of a node. The scheduler chooses the node, and the volume then
// keeps the master there.
const (
	// JournalClass is the StorageClass of such folders.
	JournalClass       = "goosefs-journal"
	journalProvisioner = "journal.goosefs.io"
)

// JournalNumber is the number of the master whose journal is on a claim, if the operator has chosen that claim for the runtime.
func JournalNumber(claim *corev1.PersistentVolumeClaim, runtime metav1.Object) (n int, ours bool) {
	number, named := strings.CutPrefix(claim.Name, journalName+"-"+runtime.GetName()+"-master-")
	n, err := strconv.Atoi(number)
	return n, named && err == nil && claim.Namespace == runtime.GetNamespace() && claim.Annotations[journalOf] == string(runtime.GetUID())
}

// NodeForJournal is the node on which a claim of [JournalClass] waits for its folder; empty: it does not.
func NodeForJournal(claim *corev1.PersistentVolumeClaim) string {
	if class := claim.Spec.StorageClassName; class == nil || *class != JournalClass || claim.Spec.VolumeName != "" || !claim.DeletionTimestamp.IsZero() {
		return ""
	}
	return claim.Annotations["volume.kubernetes.io/selected-node"]
}

// JournalVolume is the folder for a claim. Each claim has its own, so a master never finds an outdated journal.
func JournalVolume(claim *corev1.PersistentVolumeClaim, runtime string, node *corev1.Node) *corev1.PersistentVolume {
	return &corev1.PersistentVolume{
		ObjectMeta: metav1.ObjectMeta{
			Name: "pvc-" + string(claim.UID), Annotations: map[string]string{provisionedBy: journalProvisioner}, Labels: map[string]string{ManagedBy: operatorName},
		},
		Spec: corev1.PersistentVolumeSpec{
			Capacity: claim.Spec.Resources.Requests, AccessModes: claim.Spec.AccessModes, StorageClassName: JournalClass,
			PersistentVolumeReclaimPolicy: corev1.PersistentVolumeReclaimDelete,
			ClaimRef:                      &corev1.ObjectReference{APIVersion: "v1", Kind: "PersistentVolumeClaim", Namespace: claim.Namespace, Name: claim.Name, UID: claim.UID},
			PersistentVolumeSource: corev1.PersistentVolumeSource{
				HostPath: folderOnNode("", path.Join(spoolOnNodes, claim.Namespace, runtime, journalsFolder, string(claim.UID))).HostPath,
			},
			NodeAffinity: &corev1.VolumeNodeAffinity{Required: &corev1.NodeSelector{NodeSelectorTerms: []corev1.NodeSelectorTerm{{
				MatchExpressions: []corev1.NodeSelectorRequirement{{Key: corev1.LabelHostname, Operator: corev1.NodeSelectorOpIn, Values: []string{node.Labels[corev1.LabelHostname]}}},
			}}}},
		},
	}
}

// JournalReleased says whether a volume is a [JournalVolume] whose claim is gone. Its folder stays until the runtime goes.
func JournalReleased(volume *corev1.PersistentVolume) bool {
	phase := volume.Status.Phase // Failed: Kubernetes has tried to delete the folder itself
	return volume.Annotations[provisionedBy] == journalProvisioner && (phase == corev1.VolumeReleased || phase == corev1.VolumeFailed) &&
		volume.Spec.PersistentVolumeReclaimPolicy == corev1.PersistentVolumeReclaimDelete && volume.DeletionTimestamp.IsZero()
}

// HostOf is the host name of the one node that can use a volume; empty if there may be others.
func HostOf(volume *corev1.PersistentVolume) string {
	if at := volume.Spec.NodeAffinity; at != nil && at.Required != nil && len(at.Required.NodeSelectorTerms) == 1 {
		for _, e := range at.Required.NodeSelectorTerms[0].MatchExpressions {
			if e.Key == corev1.LabelHostname && e.Operator == corev1.NodeSelectorOpIn && len(e.Values) == 1 {
				return e.Values[0]
			}
		}
	}
	return ""
}

// MayMove says whether one master can give up its journal, and get it back from the others on another node: all of them serve, and vote.
func (e Exposure) MayMove() bool {
	return e.Backlog != nil && !e.Ending && !e.Deleted && e.Size >= 3 && e.Voters >= e.Size && Serving(e.Masters) == e.Size-1
}

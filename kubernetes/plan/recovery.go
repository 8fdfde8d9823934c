package plan

import (
	"fmt"
	"maps"
	"path"
	"slices"
	"strconv"
	"strings"

	"goosefs/internal/manifest"
	"goosefs/kubernetes/internal/backupfile"
	"goosefs/kubernetes/internal/podtask"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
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

// restoreProperty is what goosefs master --restore sets. Only masters that found a cluster read the file.
const restoreProperty = "goosefs.master.journal.init.from.backup"

// restoreProperties name the backup until the masters have served, so that a later loss of all journals does not bring old changes back. A
// single master with its journal in the pod begins with the backup in each pod, as in Fluid.
func (c Cluster) restoreProperties() map[string]string {
	if c.Restore == nil || len(c.Record.Journal) > 0 && !c.RestartEmptiesJournal() {
		return nil
	}
	return map[string]string{restoreProperty: c.Restore.Path()}
}

func (c Cluster) restoreVolumes() []corev1.Volume {
	if c.Restore == nil {
		return nil
	}
	volume, _ := c.Restore.Volume(true)
	return []corev1.Volume{volume}
}

// withRestore is the cluster as its masters are made of it: with the volume that has the backup.
func (c Cluster) withRestore() Cluster {
	if c.Restore == nil {
		return c
	}
	volume, mount := c.Restore.Volume(true)
	volumes := slices.Concat(c.Native.Volumes, c.Pods.Volumes)
	if i := slices.IndexFunc(volumes, func(v corev1.Volume) bool {
		return v.PersistentVolumeClaim != nil && v.PersistentVolumeClaim.ClaimName == c.Restore.Claim
	}); i >= 0 { // a pod that names a claim twice may never start
		mount.Name = volumes[i].Name
	} else {
		c.Pods.Volumes = append(slices.Clip(c.Pods.Volumes), volume)
	}
	c.Pods.Master.VolumeMounts = append(slices.Clip(c.Pods.Master.VolumeMounts), mount)
	if c.Restore.Node != "" {
		c.Pods.Master.NodeSelector = merged(c.Pods.Master.NodeSelector, map[string]string{corev1.LabelHostname: c.Restore.Node})
	}
	return c
}

// BackupPod writes a backup of the cluster to a location, and ends. It runs where masters may, and as root unless runAs says otherwise.
func (c Cluster) BackupPod(name string, to backupfile.Location, runAs *corev1.SecurityContext, owner metav1.OwnerReference) (*corev1.Pod, error) {
	volume, mount := to.Volume(false)
	c.Pods.Volumes, c.Pods.Meta = []corev1.Volume{volume}, Meta{}
	if err := c.CheckHostPaths(); err != nil {
		return nil, err
	}
	of := Pod{NodeSelector: maps.Clone(c.Pods.Master.NodeSelector), Tolerations: c.Pods.Master.Tolerations, Pull: c.Pods.Master.Pull}
	container := corev1.Container{
		Command: []string{"goosefs", "fsadmin", "backup", "--output", to.Path()}, VolumeMounts: []corev1.VolumeMount{mount},
		SecurityContext: runAs, TerminationMessagePolicy: corev1.TerminationMessageFallbackToLogsOnError,
	}
	if runAs == nil { // only the file's owner can read it, and masters are to restore it
		container.Command = podtask.Task{Write: &podtask.Write{Command: container.Command, File: to.Path(), User: user}}.CommandLine()
		container.SecurityContext = &corev1.SecurityContext{RunAsUser: new(int64(0)), RunAsGroup: new(int64(0))}
	}
	spec := c.template(roleFuse, of, manifest.Process{}, "", container).Spec // the mounts' certificate is a superuser's
	spec.Containers[0].Name, spec.RestartPolicy, spec.NodeName = "backup", corev1.RestartPolicyNever, to.Node
	return &corev1.Pod{
		ObjectMeta: metav1.ObjectMeta{
			Name: name, Namespace: c.namespace(), OwnerReferences: []metav1.OwnerReference{owner},
			Labels: map[string]string{"role": "goosefs-backup", ManagedBy: operatorName},
		},
		Spec: spec,
	}, nil
}

package plan

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"goosefs/internal/manifest"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

func TestNextRecovery(t *testing.T) {
	gone, kept, silent := Journal{Answers: true}, Journal{Answers: true, Kept: true}, Journal{}
	moved := Journal{Answers: true, Elsewhere: "on a volume"}
	for name, c := range map[string]struct {
		others []Journal
		now    bool
		why    string
	}{
		"two are gone":          {[]Journal{gone, gone}, true, "the journals of m-1 and m-2 are gone: the cluster is recovered from m-0"},
		"three of five":         {[]Journal{gone, kept, gone, gone}, true, "of m-1 and m-3 and m-4 are gone"},
		"one of two":            {[]Journal{gone}, true, "of m-1 are gone"},
		"one is silent":         {[]Journal{gone, silent}, false, "m-2 does not answer"},
		"a node is away":        {[]Journal{silent, silent}, false, "kubectl exec m-0 -- goosefs fsadmin journal recover"},
		"a majority, but one":   {[]Journal{gone, gone, gone, silent}, false, "m-4 does not answer"},
		"one may be on a disk":  {[]Journal{moved, gone}, false, "the journal of m-1 may still be on a volume"},
		"nothing is known lost": {[]Journal{kept}, false, "all have their journals"},
	} {
		journals := append([]Journal{kept}, c.others...)
		for i := range journals {
			journals[i].Master = fmt.Sprint("m-", i)
		}
		if now, why := NextRecovery(journals); now != c.now || !strings.Contains(why, c.why) {
			t.Errorf("%s: %v, %q", name, now, why)
		}
	}
}

func TestJournalElsewhere(t *testing.T) {
	type source = corev1.VolumeSource
	type volumes = []corev1.PersistentVolume
	empty, host := source{EmptyDir: &corev1.EmptyDirVolumeSource{}}, source{HostPath: &corev1.HostPathVolumeSource{Path: "/j"}}
	claim := source{PersistentVolumeClaim: &corev1.PersistentVolumeClaimVolumeSource{ClaimName: "journal-0"}}
	volume := func(namespace, claim string, phase corev1.PersistentVolumePhase) (v corev1.PersistentVolume) {
		v.Name, v.Spec.ClaimRef, v.Status.Phase = "pv", &corev1.ObjectReference{Namespace: namespace, Name: claim}, phase
		return v
	}
	bound := volume("ns", "journal-0", corev1.VolumeBound)
	unpinned := *bound.DeepCopy()
	unpinned.Spec.HostPath = host.HostPath
	for name, c := range map[string]struct {
		work    source
		folder  string
		volumes volumes
		nodes   int
		want    string
	}{
		"in the pod":               {empty, "", nil, 2, ""},
		"on an emptied claim":      {claim, "", volumes{bound, {}}, 2, ""},
		"a retained volume":        {claim, "", volumes{bound, volume("ns", "journal-0", corev1.VolumeReleased)}, 2, "on the volume pv of its earlier claim"},
		"retained of other claims": {claim, "", volumes{volume("ns", "journal-1", corev1.VolumeReleased), volume("other", "journal-0", corev1.VolumeReleased)}, 2, ""},
		"a claim on any node":      {claim, "", volumes{unpinned}, 2, "in /j of another node"},
		"a folder of any node":     {host, "", nil, 2, "in /j of another node"},
		"a folder of the one node": {host, "", nil, 1, ""},
		"on a volume of the user":  {empty, "/shared/journal", nil, 1, "on its volume nfs"},
		"in the container":         {host, "/shared2", nil, 2, ""},
	} {
		pod := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: "ns"}, Spec: corev1.PodSpec{
			Containers: []corev1.Container{{Name: roleMaster, VolumeMounts: []corev1.VolumeMount{{Name: "work", MountPath: workFolder}, {Name: "nfs", MountPath: "/shared"}}}},
			Volumes:    []corev1.Volume{{Name: "work", VolumeSource: c.work}, {Name: "nfs", VolumeSource: source{NFS: &corev1.NFSVolumeSource{}}}},
		}}
		var cluster Cluster
		cluster.Runtime.Properties = map[string]string{"goosefs.master.journal.folder": c.folder}
		if got := cluster.JournalElsewhere(pod, c.volumes, c.nodes); got != c.want {
			t.Errorf("%s: %q, want %q", name, got, c.want)
		}
	}
}

func TestStatusOfQuorumAndLoss(t *testing.T) {
	all := Count{3, 3}
	for name, c := range map[string]struct {
		seen Seen
		want string // the phases of masters and Dataset, and the conditions
	}{
		"well":         {Seen{Masters: all, Workers: all, Mounted: true, Facts: &Facts{}}, "Ready Bound Ready=True/Serving Quorum=True/Leading FilesIntact=True/NoneLost"},
		"an election":  {Seen{Masters: Count{3, 2}}, "PartialReady Bound Ready=False/Starting Quorum=Unknown/NoAnswer FilesIntact=Unknown/NoAnswer"},
		"no quorum":    {Seen{Masters: Count{3, 1}, NoQuorum: "why"}, "NotReady Failed Ready=False/NoQuorum Quorum=False/NoQuorum FilesIntact=Unknown/NoAnswer"},
		"lost files":   {Seen{Masters: all, Mounted: true, Facts: &Facts{Lost: 2}}, "Ready Failed Ready=False/FilesLost Quorum=True/Leading FilesIntact=False/FilesLost"},
		"a bad mount":  {Seen{Masters: all, NotMounted: "why", Facts: &Facts{}}, "Ready Bound Ready=False/NotMounted Quorum=True/Leading FilesIntact=True/NoneLost"},
		"a bad edit":   {Seen{Masters: all, Workers: all, Problem: "why"}, "Ready Bound Ready=False/Refused Quorum=Unknown/NoAnswer FilesIntact=Unknown/NoAnswer"},
		"it recovered": {Seen{Masters: all, Workers: all, Mounted: true, Facts: &Facts{}, Loss: "what"}, "Ready Bound Ready=True/Serving Quorum=True/Leading FilesIntact=False/JournalsLost"},
	} {
		dataset := DatasetStatus(manifest.Dataset{}, map[string]any{"phase": "Bound"}, c.seen, time.Time{})
		got := fmt.Sprint(RuntimeStatus("d", nil, c.seen, time.Time{})["masterPhase"], " ", dataset["phase"])
		for _, condition := range dataset["conditions"].([]any) {
			m := condition.(map[string]any)
			got += fmt.Sprintf(" %s=%s/%s", m["type"], m["status"], m["reason"])
		}
		if got != c.want {
			t.Errorf("%s:\n%s, want\n%s", name, got, c.want)
		}
	}
}

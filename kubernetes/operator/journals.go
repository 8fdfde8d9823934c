package operator

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"slices"
	"syscall"
	"time"

	goosefs "goosefs/internal/client"
	"goosefs/kubernetes/plan"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"sigs.k8s.io/controller-runtime/pkg/client"
)

func (o *Operator) chooseDurable(ctx context.Context) (*plan.Durable, error) {
	var classes storagev1.StorageClassList
	err := o.Fresh.List(ctx, &classes)
	return plan.DurableAmong(classes.Items), err
}

// provideJournal makes the volume for a claim of [plan.JournalClass] on a node. Only the masters of runtimes get such folders.
func (o *Operator) provideJournal(ctx context.Context, claim *corev1.PersistentVolumeClaim, nodeName string) error {
	runtime := object("GooseFSRuntime")
	if name := claim.Labels["release"]; name != "" {
		if err := o.Fresh.Get(ctx, client.ObjectKey{Namespace: claim.Namespace, Name: name}, runtime); client.IgnoreNotFound(err) != nil {
			return err
		}
	}
	if _, ours := plan.JournalNumber(claim, runtime); !ours {
		o.warn(claim, "ProvisioningFailed", "the StorageClass %s is only for the journals that the operator of goosefs asks for: choose another", plan.JournalClass)
		return nil
	}
	var node corev1.Node
	if err := o.Fresh.Get(ctx, client.ObjectKey{Name: nodeName}, &node); err != nil {
		return err
	}
	return client.IgnoreAlreadyExists(o.Create(ctx, plan.JournalVolume(claim, runtime.GetName(), &node)))
}

// journalClaims are the claims that the operator has chosen for the journals of a runtime, by the number of the master.
func journalClaims(ctx context.Context, from client.Reader, runtime client.Object) (map[int]*corev1.PersistentVolumeClaim, error) {
	var all corev1.PersistentVolumeClaimList
	err := from.List(ctx, &all, client.InNamespace(runtime.GetNamespace()), client.MatchingLabels{"release": runtime.GetName(), "role": "goosefs-master"})
	claims := map[int]*corev1.PersistentVolumeClaim{}
	for i := range all.Items {
		if n, ours := plan.JournalNumber(&all.Items[i], runtime); ours {
			claims[n] = &all.Items[i]
		}
	}
	return claims, err
}

// dropJournals deletes these claims from a number on. Kubernetes before 1.27 keeps the claims of pods that are gone for good.
func (o *Operator) dropJournals(ctx context.Context, runtime client.Object, from int) error {
	claims, err := journalClaims(ctx, o.Client, runtime)
	for n, claim := range claims {
		if err == nil && n >= from && claim.DeletionTimestamp.IsZero() {
			err = o.deleteExactly(ctx, claim)
		}
	}
	return err
}

// tendJournals drops the journals of former masters, and frees a master that its journal ties to a drained node.
func (o *Operator) tendJournals(ctx context.Context, runtime client.Object, e plan.Exposure) error {
	i := slices.IndexFunc(e.Masters, unschedulable)
	if i >= 0 {
		return o.moveMaster(ctx, runtime, e, &e.Masters[i])
	}
	if e.Backlog == nil || e.Voters > e.Size || plan.Serving(e.Masters) != e.Size || len(e.Masters) != e.Size {
		return nil
	}
	if claims, err := journalClaims(ctx, o.Client, runtime); err != nil || len(claims) <= e.Size {
		return err
	}
	set, err := o.findIfOwn(ctx, runtime, setOf(runtime, "-master")) // it may just have grown
	if set == nil {
		return err
	}
	return o.dropJournals(ctx, runtime, int(*set.(*appsv1.StatefulSet).Spec.Replicas))
}

func unschedulable(pod corev1.Pod) bool {
	return pod.Spec.NodeName == "" && slices.ContainsFunc(pod.Status.Conditions, func(c corev1.PodCondition) bool {
		return c.Type == corev1.PodScheduled && c.Reason == corev1.PodReasonUnschedulable
	})
}

// moveMaster deletes the claim of a master that waits for a drained node, if the others have the journal. The next round deletes the pod,
// and the StatefulSet makes both anew.
func (o *Operator) moveMaster(ctx context.Context, runtime client.Object, e plan.Exposure, pod *corev1.Pod) error {
	there, err := o.findIfOwn(ctx, runtime, setOf(runtime, "-master"))
	set, _ := there.(*appsv1.StatefulSet)
	if set == nil || plan.DurableOf(set) == nil || !metav1.IsControlledBy(pod, set) {
		return err
	}
	n, _ := numberOf(pod.Name)
	claim, err := o.claimOf(ctx, set, set.Spec.VolumeClaimTemplates[0].Name, n)
	if err != nil {
		return err
	}
	if claim == nil {
		return o.deleteExactly(ctx, pod)
	}
	if _, ours := plan.JournalNumber(claim, runtime); !ours || claim.Spec.VolumeName == "" || !claim.DeletionTimestamp.IsZero() {
		return nil
	}
	var volume corev1.PersistentVolume
	if err := o.Fresh.Get(ctx, client.ObjectKey{Name: claim.Spec.VolumeName}, &volume); err != nil || plan.HostOf(&volume) == "" {
		return client.IgnoreNotFound(err)
	}
	var nodes corev1.NodeList
	if err := o.Fresh.List(ctx, &nodes); err != nil {
		return err
	}
	host, open := plan.HostOf(&volume), slices.DeleteFunc(nodes.Items, func(n corev1.Node) bool { return n.Spec.Unschedulable })
	switch {
	case slices.ContainsFunc(open, func(n corev1.Node) bool { return n.Labels[corev1.LabelHostname] == host }):
		return nil
	case !e.MayMove() || len(open) == 0:
		o.warn(runtime, "JournalOnNode", "%s waits for the node %s, which has its journal: uncordon the node; if it is gone for good, delete the claim %s, which loses that journal",
			pod.Name, host, claim.Name)
		return nil
	}
	o.note(runtime, "MasterMoves", "%s leaves the node %s, and gets its journal from the other masters", pod.Name, host)
	return o.deleteExactly(ctx, claim)
}

const (
	// history remembers the [plan.History] of a runtime's masters.
	history = "goosefs.io/history"
	// loss says that acknowledged changes may have been lost with journals. People remove it when they have taken note.
	loss = "goosefs.io/loss"
)

// survivors is what a recovery needs of a cluster's masters.
type survivors interface {
	Cluster(context.Context) (goosefs.Cluster, error)
	PlanRecovery(context.Context) (goosefs.Recovery, error)
	Recover(ctx context.Context, survivor string, force bool) (goosefs.Recovery, error)
}

// heal says why the masters have no quorum; empty if they have one, or are only starting. If the journals of a majority are gone for
// good, it has the cluster recovered from a survivor.
func (o *Operator) heal(ctx context.Context, runtime *unstructured.Unstructured) (noQuorum string, err error) {
	c, err := o.read(ctx, runtime, standIn(runtime)) // a Dataset that is refused holds up no recovery
	var s *session
	if err == nil {
		s, err = o.sessionOf(c)
	}
	if err != nil {
		return "", nil // whoever makes the objects says what is wrong
	}
	return o.healWith(ctx, s.fs, c, runtime)
}

func (o *Operator) healWith(ctx context.Context, masters survivors, c plan.Cluster, runtime *unstructured.Unstructured) (noQuorum string, err error) {
	seen, err := o.look(ctx, runtime)
	if err != nil || seen.Masters.Ready >= seen.Masters.Desired {
		return "", err
	}
	var pods corev1.PodList
	if err := o.Fresh.List(ctx, &pods, client.InNamespace(runtime.GetNamespace()), client.MatchingLabels{"release": runtime.GetName(), "role": "goosefs-master"}); err != nil {
		return "", err
	}
	var recovery goosefs.Recovery
	err = syscall.EHOSTUNREACH
	if slices.ContainsFunc(pods.Items, func(p corev1.Pod) bool { return p.Status.Phase == corev1.PodRunning }) {
		if state, err := masters.Cluster(ctx); err == nil && state.Leader != "" {
			return "", nil
		}
		recovery, err = masters.PlanRecovery(ctx)
	}
	switch served := runtime.GetAnnotations()[mountedBy] != ""; {
	case errors.Is(err, syscall.EALREADY), errors.Is(err, syscall.EHOSTUNREACH) && (!served || seen.Masters.Ready > 0):
		return "", nil
	case errors.Is(err, syscall.EHOSTUNREACH):
		return "no master with a journal is running: see the pods of the masters", nil
	case err != nil:
		return "no master leads: " + err.Error(), nil
	}
	journals, err := o.journals(ctx, c, recovery, pods.Items)
	if err != nil {
		return "", err
	}
	now, why := plan.NextRecovery(journals)
	if !now {
		o.warn(runtime, "NoQuorum", "%s", why)
		return why, nil
	}
	// Never by force: the survivor asks the others again, and refuses if one has fallen silent.
	if _, err := masters.Recover(ctx, recovery.Survivor, false); err != nil {
		return "no master leads, and the recovery has not begun: " + err.Error(), nil
	}
	o.Events.Event(runtime, corev1.EventTypeWarning, "Recovering", why)
	return why, nil
}

// journals joins what the survivor has found out to what Kubernetes knows of volumes.
func (o *Operator) journals(ctx context.Context, c plan.Cluster, r goosefs.Recovery, pods []corev1.Pod) (journals []plan.Journal, err error) {
	var volumes corev1.PersistentVolumeList
	var nodes corev1.NodeList
	if slices.ContainsFunc(r.Journals, func(j goosefs.MasterJournal) bool { return j.State == goosefs.JournalGone }) {
		if err := errors.Join(o.Fresh.List(ctx, &volumes), o.Fresh.List(ctx, &nodes, client.Limit(2))); err != nil {
			return nil, err
		}
	}
	for _, of := range r.Journals {
		name, _, _ := net.SplitHostPort(of.JournalAddress)
		j := plan.Journal{Master: name, Kept: of.State == goosefs.JournalKept}
		if i := slices.IndexFunc(pods, func(p corev1.Pod) bool { return p.Name == name }); i >= 0 && of.State != goosefs.JournalUnknown {
			j.Answers, j.Elsewhere = true, c.JournalElsewhere(&pods[i], volumes.Items, len(nodes.Items))
		}
		journals = append(journals, j)
	}
	return journals, nil
}

// noteHistory remembers which journal the masters work on, and tells if another one has taken its place.
func (o *Operator) noteHistory(ctx context.Context, masters survivors, c plan.Cluster, runtime *unstructured.Unstructured) error {
	state, err := masters.Cluster(ctx)
	if err != nil || state.Leader == "" {
		return err
	}
	now, earlier := plan.History{Cluster: state.ID}, plan.History{}
	if !state.Recovered.IsZero() {
		now.Recovered = state.Recovered.UTC().Format(time.RFC3339)
	}
	_ = json.Unmarshal([]byte(runtime.GetAnnotations()[history]), &earlier) // without it nothing is known of earlier journals
	if now == earlier {
		return nil
	}
	text, err := json.Marshal(now)
	if err != nil {
		return err
	}
	notes := map[string]string{history: string(text)}
	if lost := now.LossSince(earlier); lost != "" {
		o.Events.Event(runtime, corev1.EventTypeWarning, "JournalsLost", lost)
		if !c.Dataset.ReadOnly() {
			notes[loss] = lost
		}
	}
	patch, err := json.Marshal(map[string]any{"metadata": map[string]any{"annotations": notes}})
	if err != nil {
		return err
	}
	return o.Patch(ctx, runtime, client.RawPatch("application/merge-patch+json", patch))
}

// lossOf is what the status says of lost journals.
func lossOf(runtime *unstructured.Unstructured) string {
	if text := runtime.GetAnnotations()[loss]; text != "" {
		return fmt.Sprintf("%s. To clear this: kubectl annotate goosefsruntime %s %s-", text, runtime.GetName(), loss)
	}
	return ""
}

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

func (rs *runtimes) chooseDurable(ctx context.Context) (*plan.Durable, error) {
	var classes storagev1.StorageClassList
	err := rs.Fresh.List(ctx, &classes)
	return plan.DurableAmong(classes.Items), err
}

// provideJournal makes the volume for a claim of [plan.JournalClass] on a node. Only the masters of runtimes get such folders.
func (c *claims) provideJournal(ctx context.Context, claim *corev1.PersistentVolumeClaim, nodeName string) error {
	runtime := object("GooseFSRuntime")
	if name := claim.Labels["release"]; name != "" {
		if err := c.Fresh.Get(ctx, client.ObjectKey{Namespace: claim.Namespace, Name: name}, runtime); client.IgnoreNotFound(err) != nil {
			return err
		}
	}
	if _, ours := plan.JournalNumber(claim, runtime); !ours {
		c.events.warn(claim, "ProvisioningFailed", "the StorageClass %s is only for the journals that the operator of goosefs asks for: choose another", plan.JournalClass)
		return nil
	}
	var node corev1.Node
	if err := c.Fresh.Get(ctx, client.ObjectKey{Name: nodeName}, &node); err != nil {
		return err
	}
	return client.IgnoreAlreadyExists(c.Create(ctx, plan.JournalVolume(claim, runtime.GetName(), &node)))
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
func (a *api) dropJournals(ctx context.Context, runtime client.Object, from int) error {
	claims, err := journalClaims(ctx, a.Client, runtime)
	for n, claim := range claims {
		if err == nil && n >= from && claim.DeletionTimestamp.IsZero() {
			err = a.deleteExactly(ctx, claim)
		}
	}
	return err
}

// tendJournals drops the journals of former masters, and frees a master that its journal ties to a drained node.
func (g *guard) tendJournals(ctx context.Context, runtime client.Object, e plan.Exposure) error {
	i := slices.IndexFunc(e.Masters, unschedulable)
	if i >= 0 {
		return g.moveMaster(ctx, runtime, e, &e.Masters[i])
	}
	if e.Backlog == nil || e.Voters > e.Size || plan.Serving(e.Masters) != e.Size || len(e.Masters) != e.Size {
		return nil
	}
	if claims, err := journalClaims(ctx, g.Client, runtime); err != nil || len(claims) <= e.Size {
		return err
	}
	set, err := g.findIfOwn(ctx, runtime, setOf(runtime, "-master")) // it may just have grown
	if set == nil {
		return err
	}
	return g.dropJournals(ctx, runtime, int(*set.(*appsv1.StatefulSet).Spec.Replicas))
}

func unschedulable(pod corev1.Pod) bool {
	return pod.Spec.NodeName == "" && slices.ContainsFunc(pod.Status.Conditions, func(c corev1.PodCondition) bool {
		return c.Type == corev1.PodScheduled && c.Reason == corev1.PodReasonUnschedulable
	})
}

// moveMaster deletes the claim of a master that waits for a drained node, if the others have the journal. The next round deletes the pod,
// and the StatefulSet makes both anew.
func (g *guard) moveMaster(ctx context.Context, runtime client.Object, e plan.Exposure, pod *corev1.Pod) error {
	there, err := g.findIfOwn(ctx, runtime, setOf(runtime, "-master"))
	set, _ := there.(*appsv1.StatefulSet)
	if set == nil || plan.DurableOf(set) == nil || !metav1.IsControlledBy(pod, set) {
		return err
	}
	n, _ := numberOf(pod.Name)
	claim, err := g.claimOf(ctx, set, set.Spec.VolumeClaimTemplates[0].Name, n)
	if err != nil {
		return err
	}
	if claim == nil {
		return g.deleteExactly(ctx, pod)
	}
	if _, ours := plan.JournalNumber(claim, runtime); !ours || claim.Spec.VolumeName == "" || !claim.DeletionTimestamp.IsZero() {
		return nil
	}
	var volume corev1.PersistentVolume
	if err := g.Fresh.Get(ctx, client.ObjectKey{Name: claim.Spec.VolumeName}, &volume); err != nil || plan.HostOf(&volume) == "" {
		return client.IgnoreNotFound(err)
	}
	var nodes corev1.NodeList
	if err := g.Fresh.List(ctx, &nodes); err != nil {
		return err
	}
	host, open := plan.HostOf(&volume), slices.DeleteFunc(nodes.Items, func(n corev1.Node) bool { return n.Spec.Unschedulable })
	switch {
	case slices.ContainsFunc(open, func(n corev1.Node) bool { return n.Labels[corev1.LabelHostname] == host }):
		return nil
	case !e.MayMove() || len(open) == 0:
		g.events.warn(runtime, "JournalOnNode", "%s waits for the node %s, which has its journal: uncordon the node; if it is gone for good, delete the claim %s, which loses that journal",
			pod.Name, host, claim.Name)
		return nil
	}
	g.events.note(runtime, "MasterMoves", "%s leaves the node %s, and gets its journal from the other masters", pod.Name, host)
	return g.deleteExactly(ctx, claim)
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
func (rs *runtimes) heal(ctx context.Context, runtime *unstructured.Unstructured) (noQuorum string, err error) {
	c, err := rs.clusters.read(ctx, runtime, standIn(runtime)) // a Dataset that is refused holds up no recovery
	var s *session
	if err == nil {
		s, err = rs.sessions.ofCluster(c)
	}
	if err != nil {
		return "", nil // whoever makes the objects says what is wrong
	}
	return rs.healWith(ctx, s.fs, c, runtime)
}

func (rs *runtimes) healWith(ctx context.Context, masters survivors, c plan.Cluster, runtime *unstructured.Unstructured) (noQuorum string, err error) {
	seen, err := rs.look(ctx, runtime)
	if err != nil || seen.Masters.Ready >= seen.Masters.Desired {
		return "", err
	}
	var pods corev1.PodList
	if err := rs.Fresh.List(ctx, &pods, client.InNamespace(runtime.GetNamespace()), client.MatchingLabels{"release": runtime.GetName(), "role": "goosefs-master"}); err != nil {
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
	journals, err := rs.journals(ctx, c, recovery, pods.Items)
	if err != nil {
		return "", err
	}
	now, why := plan.NextRecovery(journals)
	if !now {
		rs.events.warn(runtime, "NoQuorum", "%s", why)
		return why, nil
	}
	// Never by force: the survivor asks the others again, and refuses if one has fallen silent.
	if _, err := masters.Recover(ctx, recovery.Survivor, false); err != nil {
		return "no master leads, and the recovery has not begun: " + err.Error(), nil
	}
	rs.events.recorder.Event(runtime, corev1.EventTypeWarning, "Recovering", why)
	return why, nil
}

// journals joins what the survivor has found out to what Kubernetes knows of volumes.
func (rs *runtimes) journals(ctx context.Context, c plan.Cluster, r goosefs.Recovery, pods []corev1.Pod) (journals []plan.Journal, err error) {
	var volumes corev1.PersistentVolumeList
	var nodes corev1.NodeList
	if slices.ContainsFunc(r.Journals, func(j goosefs.MasterJournal) bool { return j.State == goosefs.JournalGone }) {
		if err := errors.Join(rs.Fresh.List(ctx, &volumes), rs.Fresh.List(ctx, &nodes, client.Limit(2))); err != nil {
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
func (rs *runtimes) noteHistory(ctx context.Context, masters survivors, c plan.Cluster, runtime *unstructured.Unstructured) error {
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
		rs.events.recorder.Event(runtime, corev1.EventTypeWarning, "JournalsLost", lost)
		if !c.Dataset.ReadOnly() {
			notes[loss] = lost
		}
	}
	patch, err := json.Marshal(map[string]any{"metadata": map[string]any{"annotations": notes}})
	if err != nil {
		return err
	}
	return rs.Patch(ctx, runtime, client.RawPatch("application/merge-patch+json", patch))
}

// lossOf is what the status says of lost journals.
func lossOf(runtime *unstructured.Unstructured) string {
	if text := runtime.GetAnnotations()[loss]; text != "" {
		return fmt.Sprintf("%s. To clear this: kubectl annotate goosefsruntime %s %s-", text, runtime.GetName(), loss)
	}
	return ""
}

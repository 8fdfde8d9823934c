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

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"sigs.k8s.io/controller-runtime/pkg/client"
)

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

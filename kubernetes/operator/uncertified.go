package operator

import (
	"context"
	"slices"
	"strings"
	"time"

	"goosefs/internal/pki"
	"goosefs/kubernetes/internal/demand"
	"goosefs/kubernetes/internal/sidecar"
	"goosefs/kubernetes/plan"

	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"
)

// uncertified is what remains of a runtime that an earlier operator has run without certificates. A closed cluster would refuse these pods,
// and a running pod cannot get a volume. So new pods have the mode OPTIONAL, which holds the cluster open, until the last of these is gone:
//
//   - The StatefulSets replace masters and workers, as after an edit.
//   - A mount is replaced when no pod of its node uses it. A sidecar ends with its pod.
//   - A single master with its journal in the pod goes last, when no pod uses the dataset and nothing is pending. Its successor begins a
//     new cluster, which is closed at once, and in which open files are stale.
//
// Then the mode changes, masters and workers restart with it, and the cluster closes.
type uncertified struct {
	pods        []string              // their names
	mounts      map[string]corev1.Pod // those of mounts among them, by node
	used        map[string]bool       // the nodes on which pods use the mount
	keepsMaster bool                  // the single master has to stay
}

// uncertifiedAmong sorts out the pods of a runtime. sidecars are the pods whose sidecar has no certificate.
func uncertifiedAmong(c plan.Cluster, pods map[string][]corev1.Pod, sidecars []string, users []user) uncertified {
	u := uncertified{pods: sidecars, mounts: map[string]corev1.Pod{}, used: map[string]bool{}}
	busy := c.Holds.Pending
	for _, user := range users {
		if busy = busy || demand.Needs(user.Pod); user.needsDriver() {
			u.used[user.Spec.NodeName] = true
		}
	}
	for _, pod := range withoutCertificate(pods["fuse"]) {
		u.mounts[pod.Spec.NodeName] = pod
	}
	others, masters := withoutCertificate(slices.Concat(pods["fuse"], pods["worker"])), withoutCertificate(pods["master"])
	if len(pods["master"]) == 1 && c.RestartEmptiesJournal() {
		if u.keepsMaster = len(sidecars)+len(others) > 0 || len(masters) > 0 && busy; !u.keepsMaster {
			return u // its successor gets the last mode at once, so the journal is lost only once
		}
	}
	for _, pod := range slices.Concat(others, masters) {
		u.pods = append(u.pods, pod.Name)
	}
	return u
}

// withoutCertificate returns the pods that have no certificate.
func withoutCertificate(pods []corev1.Pod) []corev1.Pod {
	return slices.DeleteFunc(slices.Clone(pods), func(p corev1.Pod) bool { return plan.HasCertificate(&p) })
}

// findUncertified finds nothing once a runtime has required TLS: no pod may open it again.
func (o *Operator) findUncertified(ctx context.Context, runtime client.Object, c plan.Cluster, pods map[string][]corev1.Pod) (uncertified, error) {
	if c.Record.TLS == plan.TLSRequired {
		return uncertified{}, nil
	}
	all, err := o.usersOf(ctx, runtime)
	if err != nil {
		return uncertified{}, err
	}
	var sidecars []string
	for _, u := range all.pods {
		if !sidecar.Serves(u.volume) || !demand.Needs(u.Pod) {
			continue
		}
		pod, secret := &corev1.Pod{}, &corev1.Secret{}
		err := o.Fresh.Get(ctx, client.ObjectKeyFromObject(u.Pod), pod) // the cache lacks its containers
		if name := sidecar.SecretOf(pod, u.volume); name != "" {
			err = o.Fresh.Get(ctx, client.ObjectKey{Namespace: pod.Namespace, Name: name}, secret)
		}
		if client.IgnoreNotFound(err) != nil {
			return uncertified{}, err
		}
		if lacksCertificate(secret) {
			sidecars = append(sidecars, pod.Name)
		}
	}
	return uncertifiedAmong(c, pods, sidecars, all.pods), nil
}

// lacksCertificate reports whether the Secret of a sidecar exists, and has none.
func lacksCertificate(secret *corev1.Secret) bool {
	return secret.UID != "" && len(secret.Data[pki.KeyFile]) == 0
}

// replaceUncertified deletes the mounts that have been unused for [demand.Linger], and says why the cluster is open. The DaemonSet must
// have its new template.
func (o *Operator) replaceUncertified(ctx context.Context, runtime client.Object, u uncertified) error {
	if len(u.pods) == 0 {
		o.idle.Delete(runtime.GetUID())
		return nil
	}
	const most = 10
	o.warn(runtime, "Open", "callers need no certificate while %d pods have none, such as %s: these are replaced when no pod uses them",
		len(u.pods), strings.Join(slices.Sorted(slices.Values(u.pods))[:min(most, len(u.pods))], ", "))
	nodes := demand.Nodes{Labeled: map[string]bool{}, Used: u.used}
	for node := range u.mounts {
		nodes.Labeled[node] = true
	}
	before, _ := o.idle.Load(runtime.GetUID())
	idle, _ := before.(demand.Idle)
	_, unused, idle := demand.OnDemand.Next(nodes, idle, time.Now())
	o.idle.Store(runtime.GetUID(), idle)
	for _, node := range unused {
		if err := o.deleteExactly(ctx, new(u.mounts[node])); err != nil {
			return err
		}
	}
	return nil
}

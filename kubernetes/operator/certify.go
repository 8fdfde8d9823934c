package operator

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net"
	"slices"
	"strings"
	"time"

	"goosefs/internal/pki"
	"goosefs/internal/secrets"
	"goosefs/internal/wire"
	"goosefs/kubernetes/internal/demand"
	"goosefs/kubernetes/internal/sidecar"
	"goosefs/kubernetes/plan"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"
)

const (
	// certificatesNote, with the value own, leaves the runtime's Secrets to another authority, such as cert-manager.
	certificatesNote = "goosefs.io/certificates"
	// modeKey has the TLS mode of the operator's own calls, in its copy of the masters' Secret.
	modeKey = "mode"
)

// certify gives the pods of an admitted cluster their certificates, and renews them.
func (rs *runtimes) certify(ctx context.Context, runtime client.Object, c plan.Cluster, now time.Time) error {
	kept := rs.Options.RecordSecret(runtime)
	err := rs.Fresh.Get(ctx, client.ObjectKeyFromObject(kept), kept)
	if client.IgnoreNotFound(err) != nil {
		return err
	}
	var masters pki.Files
	if runtime.GetAnnotations()[certificatesNote] == "own" {
		masters, err = rs.ownCertificates(ctx, c)
	} else {
		masters, err = rs.issue(ctx, runtime, c, kept.Data, now)
	}
	if err != nil {
		return err
	}
	mode := plan.TLSRequired
	if c.PlainMasters {
		mode = plan.TLSOptional
	}
	return rs.keepCopy(ctx, runtime, kept, masters, mode)
}

// ownCertificates checks the Secrets of another authority, and returns the masters'.
func (rs *runtimes) ownCertificates(ctx context.Context, c plan.Cluster) (masters pki.Files, err error) {
	for _, h := range c.Holders() {
		err := rs.Fresh.Get(ctx, client.ObjectKeyFromObject(h.Secret), h.Secret)
		if apierrors.IsNotFound(err) {
			return nil, refusal(fmt.Sprintf("waits for the Secret %s with a certificate of the organization goosefs:%s: create it, or remove the annotation %s", h.Secret.Name, h.Name.Role, certificatesNote))
		}
		if err != nil {
			return nil, err
		}
		has, err := pki.Files(h.Secret.Data).Parse()
		if err == nil && !has.Name.Role.Includes(h.Name.Role) {
			err = fmt.Errorf("it needs a key, and a certificate of the organization goosefs:%s", h.Name.Role)
		}
		if err != nil {
			return nil, refusal(fmt.Sprintf("Secret %s: %v", h.Secret.Name, err))
		}
		if h.Name.Role == pki.Master {
			masters = h.Secret.Data
		}
	}
	return masters, nil
}

// issue writes the Secrets, and returns the masters'. That one has the authority, and is written first. If it is lost, it comes back from kept.
func (rs *runtimes) issue(ctx context.Context, runtime client.Object, c plan.Cluster, kept pki.Files, now time.Time) (masters pki.Files, err error) {
	var authority *pki.Credentials
	for _, h := range c.Holders() {
		there, err := rs.findOwn(ctx, runtime, h.Secret)
		if err != nil {
			return nil, err
		}
		if there != nil {
			h.Secret = there.(*corev1.Secret)
		}
		if authority == nil {
			if authority, err = authorityIn(now, h.Secret.Data, kept); err != nil {
				return nil, err
			}
		}
		files, err := authority.Refresh(h.Secret.Data, h.Name, now)
		if err != nil {
			return nil, err
		}
		if err := rs.writeSecret(ctx, h.Secret, files); err != nil {
			return nil, refusedBy(h.Secret, err)
		}
		if h.Name.Role == pki.Master {
			masters = files
		}
	}
	return masters, nil
}

// authorityIn is the first authority that is found, or else a new one.
func authorityIn(now time.Time, places ...pki.Files) (*pki.Credentials, error) {
	for _, files := range places {
		has, err := pki.Files{pki.AuthorityFile: files[pki.AuthorityFile], pki.AuthorityKeyFile: files[pki.AuthorityKeyFile]}.Parse()
		if err == nil && has.Authority != nil {
			return has, nil
		}
	}
	a, err := pki.NewAuthority(now)
	if err != nil {
		return nil, err
	}
	return a.Credentials(), nil
}

// writeSecret creates a Secret, or changes one that was read.
func (a *api) writeSecret(ctx context.Context, secret *corev1.Secret, data map[string][]byte) error {
	if secret.ResourceVersion != "" {
		return a.patchExactly(ctx, secret, func() { secret.Data = data })
	}
	secret.Data = data
	return a.Create(ctx, secret)
}

// keepCopy writes the operator's own credentials for a runtime, and uses them from now on. They are deleted with the record.
func (rs *runtimes) keepCopy(ctx context.Context, runtime client.Object, kept *corev1.Secret, masters pki.Files, mode string) error {
	if kept.ResourceVersion == "" {
		record, _, err := rs.findRecord(ctx, runtime)
		if record == nil {
			return cmp.Or(err, fmt.Errorf("the record %s is gone", kept.Name))
		}
		kept.OwnerReferences = []metav1.OwnerReference{{APIVersion: "v1", Kind: "ConfigMap", Name: record.Name, UID: record.UID}}
	}
	data := maps.Clone(masters)
	data[modeKey] = []byte(mode)
	if err := rs.writeSecret(ctx, kept, data); err != nil {
		return err
	}
	network, err := networkWith(runtime.GetNamespace(), data)
	if err == nil {
		rs.sessions.networks.Store(runtime.GetUID(), network)
	}
	return err
}

// networkWith reaches the masters of a namespace with the operator's copy of their Secret, or without TLS if there is none.
func networkWith(namespace string, kept pki.Files) (wire.Network, error) {
	plain := wire.TCP{Domain: namespace + ".svc"}
	if kept == nil {
		return plain, nil
	}
	folder, err := pki.Fixed(kept)
	if err != nil {
		return nil, err
	}
	if string(kept[modeKey]) != plan.TLSRequired {
		return wire.NewTLS(plain, folder, wire.Optional, nil), nil
	}
	return wire.NewTLS(plain, folder, wire.Required, nil), nil
}

// networkOf reaches the masters of a runtime, with the credentials that hold when it dials.
func (s *sessions) networkOf(runtime metav1.Object) wire.Network {
	return runtimeNetwork{sessions: s, runtime: &metav1.ObjectMeta{Namespace: runtime.GetNamespace(), UID: runtime.GetUID()}}
}

type runtimeNetwork struct {
	wire.TCP
	sessions *sessions
	runtime  metav1.Object
}

func (n runtimeNetwork) Dial(ctx context.Context, address string) (net.Conn, error) {
	network, ok := n.sessions.networks.Load(n.runtime.GetUID())
	if !ok {
		kept := n.sessions.Options.RecordSecret(n.runtime)
		if err := n.sessions.Fresh.Get(ctx, client.ObjectKeyFromObject(kept), kept); client.IgnoreNotFound(err) != nil {
			return nil, err
		}
		read, err := networkWith(n.runtime.GetNamespace(), kept.Data)
		if err != nil {
			return nil, err
		}
		network, _ = n.sessions.networks.LoadOrStore(n.runtime.GetUID(), read)
	}
	return network.(wire.Network).Dial(ctx, address)
}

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
func (rs *runtimes) findUncertified(ctx context.Context, runtime client.Object, c plan.Cluster, pods map[string][]corev1.Pod) (uncertified, error) {
	if c.Record.TLS == plan.TLSRequired {
		return uncertified{}, nil
	}
	all, err := rs.usersOf(ctx, runtime)
	if err != nil {
		return uncertified{}, err
	}
	var sidecars []string
	for _, u := range all.pods {
		if !sidecar.Serves(u.volume) || !demand.Needs(u.Pod) {
			continue
		}
		pod, secret := &corev1.Pod{}, &corev1.Secret{}
		err := rs.Fresh.Get(ctx, client.ObjectKeyFromObject(u.Pod), pod) // the cache lacks its containers
		if name := sidecar.SecretOf(pod, u.volume); name != "" {
			err = rs.Fresh.Get(ctx, client.ObjectKey{Namespace: pod.Namespace, Name: name}, secret)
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
func (rs *runtimes) replaceUncertified(ctx context.Context, runtime client.Object, u uncertified) error {
	if len(u.pods) == 0 {
		rs.idle.Delete(runtime.GetUID())
		return nil
	}
	const most = 10
	rs.events.warn(runtime, "Open", "callers need no certificate while %d pods have none, such as %s: these are replaced when no pod uses them",
		len(u.pods), strings.Join(slices.Sorted(slices.Values(u.pods))[:min(most, len(u.pods))], ", "))
	nodes := demand.Nodes{Labeled: map[string]bool{}, Used: u.used}
	for node := range u.mounts {
		nodes.Labeled[node] = true
	}
	before, _ := rs.idle.Load(runtime.GetUID())
	idle, _ := before.(demand.Idle)
	_, unused, idle := demand.OnDemand.Next(nodes, idle, time.Now())
	rs.idle.Store(runtime.GetUID(), idle)
	for _, node := range unused {
		if err := rs.deleteExactly(ctx, new(u.mounts[node])); err != nil {
			return err
		}
	}
	return nil
}

// keepKey makes the Secret with the masters' key if it is missing. One that exists stays as it is, whoever made it: the key of a backup
// can be put there first. After a loss the masters encrypt anew with the new key, or are told the Dataset's credentials again.
func (rs *runtimes) keepKey(ctx context.Context, c plan.Cluster) error {
	if !c.NeedsKey() {
		return nil
	}
	secret := c.KeySecret(secrets.NewKey())
	if err := rs.Fresh.Get(ctx, client.ObjectKeyFromObject(secret), &corev1.Secret{}); !apierrors.IsNotFound(err) {
		return err
	}
	return refusedBy(secret, client.IgnoreAlreadyExists(rs.Create(ctx, secret)))
}

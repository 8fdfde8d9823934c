package operator

import (
	"cmp"
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"math/big"
	"net/http"
	"slices"
	"time"

	"goosefs/kubernetes/internal/nodelabel"
	"goosefs/kubernetes/plan"

	admissionregistrationv1 "k8s.io/api/admissionregistration/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/manager"
	"sigs.k8s.io/controller-runtime/pkg/webhook"
	"sigs.k8s.io/controller-runtime/pkg/webhook/admission"
)

// prefers has new pods prefer the nodes that cache the datasets which they use, and marks their volumes of references as
// read-only, as the driver requires. A worker prefers its own last node. Pods are made without it when it does not answer.
type prefers struct {
	*api
	events *events
}

// Handle implements [admission.Handler].
func (p *prefers) Handle(ctx context.Context, r admission.Request) admission.Response {
	var pod corev1.Pod
	if err := json.Unmarshal(r.Object.Raw, &pod); err != nil {
		return admission.Errored(http.StatusBadRequest, err)
	}
	var labels, warnings []string
	var patch []webhook.JSONPatchOp
	for i, v := range pod.Spec.Volumes {
		if v.PersistentVolumeClaim == nil {
			continue
		}
		if !v.PersistentVolumeClaim.ReadOnly && p.isReferenceClaim(ctx, client.ObjectKey{Namespace: r.Namespace, Name: v.PersistentVolumeClaim.ClaimName}) {
			patch = append(patch, webhook.JSONPatchOp{Operation: "add", Path: fmt.Sprintf("/spec/volumes/%d/persistentVolumeClaim/readOnly", i), Value: true})
		}
		var claim corev1.PersistentVolumeClaim
		var volume corev1.PersistentVolume
		if p.Get(ctx, client.ObjectKey{Namespace: r.Namespace, Name: v.PersistentVolumeClaim.ClaimName}, &claim) != nil ||
			claim.Spec.VolumeName == "" || p.Get(ctx, client.ObjectKey{Name: claim.Spec.VolumeName}, &volume) != nil {
			continue
		}
		if dataset := p.datasetOf(&volume); dataset.Name != "" {
			labels = append(labels, nodelabel.Cache(dataset))
			warnings = append(warnings, p.warnWriter(ctx, r, &pod, v, &claim, dataset)...)
		}
	}
	patch = append(patch, p.homePatch(ctx, &pod)...)
	patch = append(patch, preferencePatch(&pod, labels)...)
	if len(patch) == 0 {
		return admission.Allowed("").WithWarnings(warnings...)
	}
	return admission.Patched("", patch...).WithWarnings(warnings...)
}

// homePatch has a worker prefer its own home. Its preference for a node without other workers would outweigh that while they restart too, so
// it is dropped where every node is a home already.
func (p *prefers) homePatch(ctx context.Context, pod *corev1.Pod) (patch []webhook.JSONPatchOp) {
	const preferred = "/preferredDuringSchedulingIgnoredDuringExecution/"
	n, numbered := numberOf(pod.Name)
	i, label, found := nodelabel.OwnHome(&pod.Spec, n)
	if !numbered || !found {
		return nil
	}
	patch = append(patch, webhook.JSONPatchOp{
		Operation: "replace", Path: fmt.Sprint("/spec/affinity/nodeAffinity", preferred, i, "/preference/matchExpressions/0/key"), Value: label,
	})
	if !nodelabel.Spreads(pod) {
		return patch
	}
	var nodes corev1.NodeList
	err := p.Fresh.List(ctx, &nodes, client.MatchingLabelsSelector{Selector: nodelabel.NoHomes(&pod.Spec, i)}, client.Limit(20))
	if err == nil && nodes.Continue == "" && !slices.ContainsFunc(nodes.Items, func(node corev1.Node) bool { return nodelabel.Admits(&node, &pod.Spec) }) {
		patch = append(patch, webhook.JSONPatchOp{Operation: "remove", Path: "/spec/affinity/podAntiAffinity" + preferred + "0"})
	}
	return patch
}

// warnWriter tells why a pod may be unable to write to a dataset: all that it would hear itself is "Permission denied". kubectl prints
// the warnings. The event is for pods that controllers make.
func (p *prefers) warnWriter(ctx context.Context, r admission.Request, pod *corev1.Pod, v corev1.Volume, claim *corev1.PersistentVolumeClaim, key client.ObjectKey) []string {
	users := plan.WritersWithoutGroup(pod, v, claim)
	dataset := object("Dataset")
	if len(users) == 0 || p.Get(ctx, key, dataset) != nil {
		return nil
	}
	owner, owned, _ := unstructured.NestedInt64(dataset.Object, "spec", "owner", "uid")
	if owned && !slices.ContainsFunc(users, func(user int64) bool { return user != owner }) {
		return nil
	}
	text := fmt.Sprintf("pod %s is not root and has no fsGroup, so it can write to the claim %s only where owners and modes allow that: set spec.securityContext.fsGroup of the pod",
		cmp.Or(pod.GenerateName, pod.Name), claim.Name)
	if r.DryRun == nil || !*r.DryRun {
		var about client.Object = dataset
		if key.Namespace != claim.Namespace {
			about = claim
		}
		p.events.warn(about, "NoFSGroup", "%s", text)
	}
	return []string{text}
}

// preferencePatch adds the preferences and touches nothing else: the pod may have fields that this program does not know.
func preferencePatch(pod *corev1.Pod, labels []string) (patch []webhook.JSONPatchOp) {
	old := pod.Spec.Affinity.DeepCopy()
	if !plan.Prefer(pod, labels) {
		return nil
	}
	const nodes, preferred = "/spec/affinity/nodeAffinity", "/preferredDuringSchedulingIgnoredDuringExecution"
	add := func(path string, value any) {
		patch = append(patch, webhook.JSONPatchOp{Operation: "add", Path: path, Value: value})
	}
	now := pod.Spec.Affinity
	terms := now.NodeAffinity.PreferredDuringSchedulingIgnoredDuringExecution
	switch {
	case old == nil:
		add("/spec/affinity", now)
	case old.NodeAffinity == nil:
		add(nodes, now.NodeAffinity)
	case len(old.NodeAffinity.PreferredDuringSchedulingIgnoredDuringExecution) == 0:
		add(nodes+preferred, terms)
	default:
		for _, term := range terms[len(old.NodeAffinity.PreferredDuringSchedulingIgnoredDuringExecution):] {
			add(nodes+preferred+"/-", term)
		}
	}
	return patch
}

const (
	hookName = "goosefs-operator" // of the configuration, and of the service that leads here
	hookPath = "/prefer"
)

// ServePreferences answers the API server on one address of the host. The server trusts a certificate that is made anew with each start.
// It is called after [Operator.Start].
func (o *Operator) ServePreferences(m ctrl.Manager, namespace, host string, port int) error {
	certificate, public, err := newCertificate(hookName + "." + namespace + ".svc")
	if err != nil {
		return err
	}
	server := webhook.NewServer(webhook.Options{Host: host, Port: port, TLSOpts: []func(*tls.Config){func(c *tls.Config) {
		c.GetCertificate = func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return certificate, nil }
	}}})
	server.Register(hookPath, &webhook.Admission{Handler: o.all.prefers})
	server.Register("/sidecar", &webhook.Admission{Handler: o.all.injects})
	if err := m.Add(server); err != nil {
		return err
	}
	return m.Add(manager.RunnableFunc(func(ctx context.Context) error {
		var hook admissionregistrationv1.MutatingWebhookConfiguration
		if err := o.Fresh.Get(ctx, client.ObjectKey{Name: hookName}, &hook); err != nil {
			ctrl.Log.Info("pods do not prefer the nodes that cache their data", "reason", err.Error())
			return nil
		}
		before := hook.DeepCopy()
		for i := range hook.Webhooks {
			hook.Webhooks[i].ClientConfig.CABundle = public
			if hook.Webhooks[i].Name != "prefer.goosefs.io" { // the others select by labels
				continue
			}
			// Servers before 1.27 ignore this here, and would refuse it in a manifest.
			hook.Webhooks[i].MatchConditions = []admissionregistrationv1.MatchCondition{
				{Name: "has-claims", Expression: "has(object.spec.volumes) && object.spec.volumes.exists(v, has(v.persistentVolumeClaim)) || " +
					"object.spec.containers.exists(c, c.name == 'goosefs-worker')"},
			}
		}
		return o.Client.Patch(ctx, &hook, client.MergeFrom(before))
	}))
}

// newCertificate makes one for a host that trusts itself.
func newCertificate(host string) (*tls.Certificate, []byte, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, nil, err
	}
	about := &x509.Certificate{
		SerialNumber: big.NewInt(time.Now().UnixNano()), Subject: pkix.Name{CommonName: host}, DNSNames: []string{host},
		NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().AddDate(10, 0, 0),
		KeyUsage: x509.KeyUsageDigitalSignature | x509.KeyUsageCertSign, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth},
		BasicConstraintsValid: true, IsCA: true,
	}
	der, err := x509.CreateCertificate(rand.Reader, about, about, &key.PublicKey, key)
	if err != nil {
		return nil, nil, err
	}
	return &tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key}, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}), nil
}

package operator

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net"
	"time"

	"goosefs/internal/pki"
	"goosefs/internal/wire"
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
func (o *Operator) certify(ctx context.Context, runtime client.Object, c plan.Cluster, now time.Time) error {
	kept := o.Options.RecordSecret(runtime)
	err := o.Fresh.Get(ctx, client.ObjectKeyFromObject(kept), kept)
	if client.IgnoreNotFound(err) != nil {
		return err
	}
	var masters pki.Files
	if runtime.GetAnnotations()[certificatesNote] == "own" {
		masters, err = o.ownCertificates(ctx, c)
	} else {
		masters, err = o.issue(ctx, runtime, c, kept.Data, now)
	}
	if err != nil {
		return err
	}
	mode := plan.TLSRequired
	if c.PlainMasters {
		mode = plan.TLSOptional
	}
	return o.keepCopy(ctx, runtime, kept, masters, mode)
}

// ownCertificates checks the Secrets of another authority, and returns the masters'.
func (o *Operator) ownCertificates(ctx context.Context, c plan.Cluster) (masters pki.Files, err error) {
	for _, h := range c.Holders() {
		err := o.Fresh.Get(ctx, client.ObjectKeyFromObject(h.Secret), h.Secret)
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
func (o *Operator) issue(ctx context.Context, runtime client.Object, c plan.Cluster, kept pki.Files, now time.Time) (masters pki.Files, err error) {
	var authority *pki.Credentials
	for _, h := range c.Holders() {
		there, err := o.findOwn(ctx, runtime, h.Secret)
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
		if err := o.writeSecret(ctx, h.Secret, files); err != nil {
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
func (o *Operator) writeSecret(ctx context.Context, secret *corev1.Secret, data map[string][]byte) error {
	if secret.ResourceVersion != "" {
		return o.patchExactly(ctx, secret, func() { secret.Data = data })
	}
	secret.Data = data
	return o.Create(ctx, secret)
}

// keepCopy writes the operator's own credentials for a runtime, and uses them from now on. They are deleted with the record.
func (o *Operator) keepCopy(ctx context.Context, runtime client.Object, kept *corev1.Secret, masters pki.Files, mode string) error {
	if kept.ResourceVersion == "" {
		record, _, err := o.findRecord(ctx, runtime)
		if record == nil {
			return cmp.Or(err, fmt.Errorf("the record %s is gone", kept.Name))
		}
		kept.OwnerReferences = []metav1.OwnerReference{{APIVersion: "v1", Kind: "ConfigMap", Name: record.Name, UID: record.UID}}
	}
	data := maps.Clone(masters)
	data[modeKey] = []byte(mode)
	if err := o.writeSecret(ctx, kept, data); err != nil {
		return err
	}
	network, err := networkWith(runtime.GetNamespace(), data)
	if err == nil {
		o.networks.Store(runtime.GetUID(), network)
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
func (o *Operator) networkOf(runtime metav1.Object) wire.Network {
	return runtimeNetwork{o: o, runtime: &metav1.ObjectMeta{Namespace: runtime.GetNamespace(), UID: runtime.GetUID()}}
}

type runtimeNetwork struct {
	wire.TCP
	o       *Operator
	runtime metav1.Object
}

func (n runtimeNetwork) Dial(ctx context.Context, address string) (net.Conn, error) {
	network, ok := n.o.networks.Load(n.runtime.GetUID())
	if !ok {
		kept := n.o.Options.RecordSecret(n.runtime)
		if err := n.o.Fresh.Get(ctx, client.ObjectKeyFromObject(kept), kept); client.IgnoreNotFound(err) != nil {
			return nil, err
		}
		read, err := networkWith(n.runtime.GetNamespace(), kept.Data)
		if err != nil {
			return nil, err
		}
		network, _ = n.o.networks.LoadOrStore(n.runtime.GetUID(), read)
	}
	return network.(wire.Network).Dial(ctx, address)
}

package operator

import (
	"context"

	"goosefs/internal/secrets"
	"goosefs/kubernetes/plan"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"sigs.k8s.io/controller-runtime/pkg/client"
)

// keepKey makes the Secret with the masters' key if it is missing. One that exists stays as it is, whoever made it: the key of a backup
// can be put there first. After a loss the masters encrypt anew with the new key, or are told the Dataset's credentials again.
func (o *Operator) keepKey(ctx context.Context, c plan.Cluster) error {
	if !c.NeedsKey() {
		return nil
	}
	secret := c.KeySecret(secrets.NewKey())
	if err := o.Fresh.Get(ctx, client.ObjectKeyFromObject(secret), &corev1.Secret{}); !apierrors.IsNotFound(err) {
		return err
	}
	return refusedBy(secret, client.IgnoreAlreadyExists(o.Create(ctx, secret)))
}

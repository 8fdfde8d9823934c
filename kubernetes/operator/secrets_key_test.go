package operator

import (
	"bytes"
	"slices"
	"strings"
	"testing"

	"goosefs/internal/conf"
	"goosefs/internal/secrets"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"
)

// A new runtime gets a key, which only its masters mount. A key that is there is never replaced.
func TestKeyForSecrets(t *testing.T) {
	at := metav1.ObjectMeta{Namespace: "ns", Name: "d-secrets-key"}
	keyOf := func(b *bench) []byte {
		t.Helper()
		b.round()
		secret := &corev1.Secret{ObjectMeta: at}
		if err := b.Get(t.Context(), client.ObjectKeyFromObject(secret), secret); err != nil {
			t.Fatal(err)
		}
		if _, err := secrets.ParseKeys(secret.Data["secrets.key"]); err != nil {
			t.Fatal(err)
		}
		return secret.Data["secrets.key"]
	}
	b := newBench(t)
	first := keyOf(b)
	if !bytes.Equal(first, keyOf(b)) {
		t.Error("the key has changed")
	}
	for name, want := range map[string]bool{"d-master": true, "d-worker": false} {
		var set appsv1.StatefulSet
		if err := b.Get(t.Context(), client.ObjectKey{Namespace: "ns", Name: name}, &set); err != nil {
			t.Fatal(err)
		}
		pod := set.Spec.Template.Spec
		mounted := slices.ContainsFunc(pod.Volumes, func(v corev1.Volume) bool { return v.Secret != nil && v.Secret.SecretName == at.Name })
		if mounted != want {
			t.Errorf("%s mounts the key: %t", name, mounted)
		}
	}
	var config corev1.ConfigMap
	err := b.Get(t.Context(), client.ObjectKey{Namespace: "ns", Name: "d-config"}, &config)
	if site := config.Data[conf.SiteFile]; !strings.Contains(site, "secrets.key.file=/etc/goosefs-key/secrets.key") {
		t.Errorf("the properties are %s; %v", site, err)
	}
	if err := b.Delete(t.Context(), &corev1.Secret{ObjectMeta: at}, client.Preconditions{UID: new(types.UID("Secret " + at.Name))}); err != nil || bytes.Equal(first, keyOf(b)) {
		t.Errorf("a lost key is not replaced by a new one: %v", err)
	}
	if theirs := keyOf(newBench(t, &corev1.Secret{ObjectMeta: at, Data: map[string][]byte{"secrets.key": first}})); !bytes.Equal(theirs, first) {
		t.Error("the key of a backup was replaced")
	}
}

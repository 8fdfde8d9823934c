package operator

import (
	"bytes"
	"context"
	"log/slog"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"goosefs/internal/conf"
	"goosefs/internal/pki"
	"goosefs/internal/secrets"
	"goosefs/internal/wire"
	"goosefs/kubernetes/internal/demand"
	"goosefs/kubernetes/plan"
	"goosefs/test/pkitest"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"
)

func (b *bench) must(err error) {
	b.t.Helper()
	if err != nil {
		b.t.Fatal(err)
	}
}

// load reads an object into itself, if it is there.
func (b *bench) load(o client.Object) {
	b.t.Helper()
	b.must(client.IgnoreNotFound(b.Get(b.t.Context(), client.ObjectKeyFromObject(o), o)))
}

func (b *bench) tlsSecret(role string) *corev1.Secret {
	secret := &corev1.Secret{ObjectMeta: at("d-goosefs-" + role + "-tls")}
	b.load(secret)
	return secret
}

func (b *bench) wantRefusal(words string) {
	b.t.Helper()
	if said := b.round(); !strings.Contains(said, words) {
		b.t.Fatalf("the status is %s, want %q", said, words)
	}
}

// wantTLS runs a round, after which the runtime has a mode, and valid certificates of one authority, which it returns.
func (b *bench) wantTLS(mode string) (authority []byte) {
	b.t.Helper()
	said := b.round()
	if _, record, err := b.findRecord(b.t.Context(), b.runtime); record.TLS != mode || err != nil || strings.Contains(said, "Refused") {
		b.t.Fatalf("the mode is %q, want %q: %v, %s", record.TLS, mode, err, said)
	}
	authority = b.tlsSecret("master").Data[pki.AuthorityFile]
	for role, want := range map[string]pki.Role{"master": pki.Master, "worker": pki.Worker, "fuse": pki.Client} {
		files := pki.Files(b.tlsSecret(role).Data)
		has, err := files.Parse()
		if err != nil || has.Check(time.Now()) != nil || has.Name.Role != want || has.Authority != nil && want != pki.Master || !bytes.Equal(files[pki.AuthorityFile], authority) {
			b.t.Fatalf("%s: %+v, %v", role, has, err)
		}
	}
	return authority
}

// reaches has an operator that was just started connect to a server with the masters' Secret.
func (b *bench) reaches(masters pki.Files) {
	b.t.Helper()
	l, err := wire.NewTLS(wire.TCP{}, pkitest.Folder(b.t, masters), wire.Required, nil).Listen("127.0.0.1:0")
	b.must(err)
	server := wire.NewServer(slog.New(slog.DiscardHandler))
	go server.Serve(l)
	defer server.Stop()
	b.sessions.networks.Clear()
	ctx, cancel := context.WithTimeout(b.t.Context(), time.Minute)
	defer cancel()
	conn, err := wire.ToMasters(b.sessions.networkOf(b.runtime)).Dial(ctx, l.Addr().String())
	b.must(err)
	defer conn.Close()
	if _, plain := conn.(*net.TCPConn); plain {
		b.t.Error("the operator connects without TLS")
	}
}

func TestNewRuntimeRequiresTLS(t *testing.T) {
	b := newBench(t)
	authority := b.wantTLS("REQUIRED")
	config, mounts := &corev1.ConfigMap{ObjectMeta: at("d-config")}, &appsv1.DaemonSet{ObjectMeta: at("d-fuse")}
	if b.load(config); !strings.Contains(config.Data[conf.SiteFile], "goosefs.security.tls.mode=REQUIRED") {
		t.Errorf("the properties are %v", config.Data)
	}
	for role, set := range map[string]plan.Object{"master": &appsv1.StatefulSet{ObjectMeta: at("d-master")}, "worker": &appsv1.StatefulSet{ObjectMeta: at("d-worker")}, "fuse": mounts} {
		b.load(set)
		if !slices.ContainsFunc(plan.TemplateOf(set).Spec.Volumes, func(v corev1.Volume) bool { return v.Secret != nil && v.Secret.SecretName == b.tlsSecret(role).Name }) {
			t.Errorf("the pods of %s lack their Secret", set.GetName())
		}
	}
	for _, lost := range []client.Object{b.tlsSecret("master"), b.tlsSecret("fuse"), b.Options.RecordSecret(b.runtime), b.Options.RecordMap(b.runtime, plan.Record{})} {
		b.load(lost)
		b.must(b.deleteExactly(t.Context(), lost))
		if !bytes.Equal(b.wantTLS("REQUIRED"), authority) {
			t.Fatalf("without %s there is another authority", named(lost))
		}
	}

	before := b.tlsSecret("worker")
	if b.round(); b.tlsSecret("worker").ResourceVersion != before.ResourceVersion {
		t.Error("a certificate changes before it is due")
	}
	masters := b.tlsSecret("master")
	b.must(b.deleteExactly(t.Context(), masters)) // as with its namespace
	b.reaches(masters.Data)
	c, err := b.clusters.read(t.Context(), b.runtime, b.dataset)
	b.must(err)
	b.must(b.certify(t.Context(), b.runtime, c, time.Now().Add(pki.Life*3/4)))
	if after := b.tlsSecret("worker"); bytes.Equal(after.Data[pki.CertificateFile], before.Data[pki.CertificateFile]) || !bytes.Equal(after.Data[pki.KeyFile], before.Data[pki.KeyFile]) {
		t.Error("the certificate is not renewed for its key")
	}
}

func TestSecretsOfAnotherAuthority(t *testing.T) {
	a := pkitest.New(t)
	secret := func(role string, as pki.Role) *corev1.Secret {
		s := &corev1.Secret{ObjectMeta: at("d-goosefs-" + role + "-tls"), Data: a.Files(as, role, 0)}
		delete(s.Data, pki.AuthorityKeyFile)
		return s
	}
	masters := secret("master", pki.Master)
	b := newBench(t, masters)
	b.wantRefusal("Secret d-goosefs-master-tls exists and was not made for this runtime")
	b.load(b.runtime)
	b.must(b.annotate(t.Context(), b.runtime, certificatesNote, "own"))
	b.wantRefusal("waits for the Secret d-goosefs-worker-tls")
	workers := secret("worker", pki.Client)
	b.must(b.Create(t.Context(), workers))
	b.wantRefusal("a certificate of the organization goosefs:worker")
	workers.Data = secret("worker", pki.Worker).Data
	b.must(b.Update(t.Context(), workers))
	b.must(b.Create(t.Context(), secret("fuse", pki.Client)))
	if !bytes.Equal(b.wantTLS("REQUIRED"), masters.Data[pki.AuthorityFile]) || b.tlsSecret("worker").ResourceVersion != workers.ResourceVersion {
		t.Error("the operator changes Secrets of another authority")
	}
	b.reaches(masters.Data)
}

// beginEarlier gives the runtime its objects, and the record of an operator that has issued no certificates.
func (b *bench) beginEarlier() {
	b.storeAppliedSets()
	b.round()
	_, record, err := b.findRecord(b.t.Context(), b.runtime)
	b.must(err)
	record.TLS = ""
	_, err = b.keepRecord(b.t.Context(), b.runtime, record)
	b.must(err)
}

// runUncertified adds a pod as an earlier operator made it for a runtime without TLS.
func (b *bench) runUncertified(role, name, node string) *corev1.Pod {
	pod := &corev1.Pod{ObjectMeta: at(name), Spec: corev1.PodSpec{NodeName: node, Containers: []corev1.Container{{Image: "earlier"}}}}
	pod.Labels = map[string]string{"app": "goosefs", "release": "d", plan.ManagedBy: owner}
	set := setOf(b.runtime, "-"+role)
	b.load(set)
	pod.OwnerReferences = []metav1.OwnerReference{{Name: set.Name, UID: set.UID, Controller: new(true)}}
	b.must(b.Create(b.t.Context(), pod))
	return pod
}

func (b *bench) runJob(name, node, volume string) *corev1.Pod {
	pod := &corev1.Pod{ObjectMeta: at(name), Spec: corev1.PodSpec{NodeName: node, Volumes: []corev1.Volume{
		{Name: volume, VolumeSource: corev1.VolumeSource{PersistentVolumeClaim: &corev1.PersistentVolumeClaimVolumeSource{ClaimName: "d"}}},
		{Name: volume + "-config", VolumeSource: corev1.VolumeSource{Secret: &corev1.SecretVolumeSource{SecretName: volume}}},
	}, InitContainers: []corev1.Container{{Name: volume, SecurityContext: &corev1.SecurityContext{Privileged: new(true)}}}}}
	b.must(b.Create(b.t.Context(), pod))
	return pod
}

// linger lets the unused mounts have waited long enough.
func (b *bench) linger() {
	b.round()
	stored, _ := b.idle.Load(b.runtime.GetUID())
	idle, _ := stored.(demand.Idle)
	for node := range idle {
		idle[node] = time.Now().Add(-demand.Linger)
	}
}

func (b *bench) wantOwnCalls(mode string) {
	b.t.Helper()
	kept := b.Options.RecordSecret(b.runtime)
	if b.load(kept); string(kept.Data[modeKey]) != mode {
		b.t.Errorf("the operator calls with the mode %s, want %s", kept.Data[modeKey], mode)
	}
}

func (b *bench) wantMasterKept(want bool) {
	b.t.Helper()
	set := &appsv1.StatefulSet{ObjectMeta: at("d-master")}
	b.load(set)
	rolling := set.Spec.UpdateStrategy.RollingUpdate
	if got := rolling != nil && rolling.Partition != nil && *rolling.Partition > 0; got != want {
		b.t.Errorf("the master's pod is kept: %t", got)
	}
}

// The cluster stays open while a job depends on a pod without a certificate, and closes for good after the last one.
func TestEarlierRuntimeGetsCertificates(t *testing.T) {
	b := newBench(t)
	b.beginEarlier()
	end := func(pods ...client.Object) {
		for _, pod := range pods {
			b.must(b.deleteExactly(t.Context(), pod))
		}
	}
	master, worker := b.runUncertified("master", "d-master-0", "n1"), b.runUncertified("worker", "d-worker-0", "n1")
	b.runUncertified("fuse", "d-fuse-1", "n1")
	b.runUncertified("fuse", "d-fuse-2", "n2")
	job, withSidecar := b.runJob("job", "n1", "data"), b.runJob("other", "n2", "goosefs-sidecar-a")
	secret := &corev1.Secret{ObjectMeta: at("goosefs-sidecar-a")}
	secret.OwnerReferences = []metav1.OwnerReference{{UID: withSidecar.UID, Controller: new(true)}}
	b.must(b.Create(t.Context(), secret))

	b.wantTLS("OPTIONAL")
	b.wantOwnCalls("OPTIONAL")
	workers := setOf(b.runtime, "-worker")
	if b.load(workers); !slices.Contains(workers.Spec.Template.Spec.Containers[0].Env, corev1.EnvVar{Name: "GOOSEFS_TLS_MODE", Value: "OPTIONAL"}) {
		t.Errorf("new workers have %v", workers.Spec.Template.Spec.Containers[0].Env)
	}
	if len(b.deleted) > 0 {
		t.Errorf("deleted at once: %v", b.deleted)
	}
	b.linger()
	if b.round(); len(b.deleted) != 1 || !strings.HasSuffix(b.deleted[0], "d-fuse-2") {
		t.Errorf("deleted %v, want the unused mount", b.deleted)
	}
	end(job, worker)
	b.linger()
	b.round()

	if _, err := b.sidecars.supply(t.Context(), withSidecar, withSidecar.Spec.Volumes[0], secret.Name); err != nil {
		t.Fatal(err)
	}
	b.wantTLS("OPTIONAL")
	b.wantMasterKept(true)
	later := b.runJob("later", "n1", "data")
	end(withSidecar)
	b.wantTLS("OPTIONAL")
	b.wantMasterKept(true)

	end(later)
	b.wantTLS("REQUIRED")
	b.wantMasterKept(false)
	b.wantOwnCalls("OPTIONAL")
	end(master)
	b.runUncertified("fuse", "d-fuse-3", "n3")
	b.wantTLS("REQUIRED")
	b.wantOwnCalls("REQUIRED")
}

// Masters whose journal outlasts a pod are replaced at once.
func TestSeveralMastersGetCertificates(t *testing.T) {
	b := newBench(t)
	b.load(b.runtime)
	b.must(unstructured.SetNestedField(b.runtime.Object, int64(3), "spec", "master", "replicas"))
	b.must(unstructured.SetNestedField(b.runtime.Object, "OFF", "spec", "properties", "goosefs.security.tls.mode"))
	b.must(b.Update(t.Context(), b.runtime))
	b.beginEarlier()
	master := b.runUncertified("master", "d-master-0", "n1")
	b.runJob("job", "n1", "data")
	b.wantTLS("OPTIONAL")
	b.wantMasterKept(false)
	b.must(b.deleteExactly(t.Context(), master))
	b.wantTLS("REQUIRED")
}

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

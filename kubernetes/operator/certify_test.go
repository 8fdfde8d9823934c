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
	"goosefs/internal/wire"
	"goosefs/kubernetes/plan"
	"goosefs/test/pkitest"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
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
	b.networks.Clear()
	ctx, cancel := context.WithTimeout(b.t.Context(), time.Minute)
	defer cancel()
	conn, err := wire.ToMasters(b.networkOf(b.runtime)).Dial(ctx, l.Addr().String())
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
	c, err := b.read(t.Context(), b.runtime, b.dataset)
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

package cacheruntime

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"goosefs/internal/pki"
	"goosefs/internal/wire"
	"goosefs/test/pkitest"
)

func isPlain(network wire.Network) bool {
	_, plain := network.(wire.TCP)
	return plain
}

func TestCertify(t *testing.T) {
	secret := t.TempDir()
	if err := pkitest.New(t).Files(pki.Master, "anyone", 0).Write(secret); err != nil {
		t.Fatal(err)
	}
	for role, want := range map[string]pki.Role{"master": pki.Master, "worker": pki.Worker, "client": pki.Mount} {
		folder := filepath.Join(t.TempDir(), "tls")
		if network, err := podNetwork(folder); err != nil || !isPlain(network) {
			t.Fatalf("without a certificate: %v, %v", network, err)
		}
		if err := certify(secret, folder, role, "hbase-0", time.Now()); err != nil {
			t.Fatal(err)
		}
		network, err := podNetwork(folder)
		if err != nil || isPlain(network) {
			t.Fatalf("%s: %v, %v", role, network, err)
		}
		if has := network.(*wire.TLS).Folder.Load(); has.Check(time.Now()) != nil || has.Name.Role != want || (has.Authority != nil) != (want == pki.Master) {
			t.Errorf("%s has %+v", role, has)
		}
	}
	for _, lost := range []string{pki.AuthorityKeyFile, pki.AuthorityFile} {
		if err := os.Remove(filepath.Join(secret, lost)); err != nil {
			t.Fatal(err)
		}
		if err := certify(secret, t.TempDir(), "worker", "hbase-0", time.Now()); err == nil || !strings.Contains(err.Error(), "the Secret goosefs-authority") {
			t.Errorf("without %s: %v", lost, err)
		}
	}
}

package released_test

import (
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"os"
	"path/filepath"
	"strings"
	"time"

	"goosefs/internal/pki"
	"goosefs/test/wait"
)

// as returns the release with commands that show the certificate in a folder below tls/. Without a name they use no TLS.
func (r *release) as(name string) *release {
	other := *r
	if other.env = nil; name != "" {
		other.env = []string{"GOOSEFS_TLS_MODE=REQUIRED", "GOOSEFS_TLS_FOLDER=" + r.tlsFolder(name)}
	}
	return &other
}

func (r *release) tlsFolder(name string) string { return filepath.Join(r.home, "tls", name) }

func (r *release) credentials(name string) *pki.Credentials {
	r.t.Helper()
	files, err := pki.Read(r.tlsFolder(name))
	r.must(err)
	c, err := files.Parse()
	r.must(err)
	return c
}

// prolongCertificates checks the certificates and tokens at a time when they were valid. Then it signs the certificates again with the
// release's authority, so that they are valid today. Keys and names stay, and no certificate begins later, so revocations still cover them.
func (r *release) prolongCertificates(master string, tokens ...string) {
	r.t.Helper()
	issuer := r.credentials(master)
	then := issuer.Own.Leaf.NotBefore.Add(time.Hour)
	for _, name := range tokens {
		text, err := os.ReadFile(filepath.Join(r.home, name))
		r.must(err)
		token, err := pki.ReadToken(text)
		r.must(err)
		if _, err := issuer.Admit(token, "new-host", then); err != nil {
			r.t.Errorf("%s admits no host: %v", name, err)
		}
	}
	files, err := pki.Read(r.tlsFolder(master))
	r.must(err)
	key := r.privateKey(files[pki.AuthorityKeyFile])
	prolong := func(c *x509.Certificate) []byte {
		template := *c
		if earlier := time.Now().Add(-time.Hour); earlier.Before(c.NotBefore) {
			template.NotBefore = earlier
		}
		template.NotAfter = time.Now().AddDate(100, 0, 0)
		der, err := x509.CreateCertificate(rand.Reader, &template, issuer.Authority.Certificate, c.PublicKey, key)
		r.must(err)
		return pki.EncodeCertificates(&x509.Certificate{Raw: der})
	}
	authority := prolong(issuer.Authority.Certificate)
	folders, err := os.ReadDir(filepath.Join(r.home, "tls"))
	r.must(err)
	for _, folder := range folders {
		c := r.credentials(folder.Name())
		if err := c.Check(then); err != nil {
			r.t.Errorf("the certificate of %s: %v", folder.Name(), err)
		}
		r.must(pki.Files{pki.AuthorityFile: authority, pki.CertificateFile: prolong(c.Own.Leaf)}.Write(r.tlsFolder(folder.Name())))
	}
}

func (r *release) privateKey(text []byte) any {
	r.t.Helper()
	block, _ := pem.Decode(text)
	if block == nil {
		r.t.Fatal("the authority's key is not in PEM")
	}
	key, err := x509.ParsePKCS8PrivateKey(block.Bytes)
	r.must(err)
	return key
}

// checkUsers checks that a certificate names its user, that revoked ones stay so, and that ann has her access key.
func (r *release) checkUsers() {
	r.t.Helper()
	r.as("ann").run("fs", "ls", "/kept")
	if out, err := r.as("ann").command("fs", "ls", "/closed").CombinedOutput(); err == nil || !strings.Contains(string(out), "user=ann") {
		r.t.Errorf("ann lists root's private directory: %v\n%s", err, out)
	}
	running := "-Dgoosefs.master.rpc.addresses=" + masterHost(2) + ":19310" // the error of a stopped master would hide the refusal
	for _, user := range []string{"bob", "carl"} {
		wait.Until(r.t, user+" is refused", func() bool {
			out, err := r.as(user).command("fs", "ls", running, "-Dgoosefs.user.rpc.retry.max.duration=1s", "/").CombinedOutput()
			return err != nil && strings.Contains(string(out), "revoked")
		})
	}
	if keys := r.run("accesskey", "list"); !strings.Contains(keys, " ann") {
		r.t.Errorf("ann's access key is missing in\n%s", keys)
	}
}

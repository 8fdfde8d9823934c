package s3

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/base64"
	"encoding/pem"
	"math/big"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"goosefs/test/costest"
	"goosefs/test/ufstest"
	"goosefs/ufs"
	"goosefs/ufs/object"
)

// certificates is the variable that tells the test below, in a process of its own, where its certificates are.
const certificates = "S3_TEST_CERTIFICATES"

// TestHTTPS mounts buckets of a server that has the bucket in its host's name and a certificate of a private authority. Processes
// trust that by SSL_CERT_FILE, which they read once: hence the second process. The server checks the signature of each request, and
// that it has the headers which the mount's options ask for, and no others.
func TestHTTPS(t *testing.T) {
	dir := os.Getenv(certificates)
	trusted := dir != ""
	if !trusted {
		dir = t.TempDir()
		makeCertificates(t, dir)
	}
	certificate, err := tls.LoadX509KeyPair(filepath.Join(dir, "server.pem"), filepath.Join(dir, "server.key"))
	if err != nil {
		t.Fatal(err)
	}
	if !trusted {
		u := mountTLS(t, costest.StartTLS(t, certificate), nil)
		_, err := u.Stat(t.Context(), "")
		ufstest.WantErrno(t, err, syscall.EIO)
		if ufs.Retryable(err) || !strings.Contains(err.Error(), "certificate") {
			t.Errorf("a server that nobody vouches for: %v", err)
		}
		t.Run("AWS_CA_BUNDLE", func(t *testing.T) {
			t.Setenv("AWS_CA_BUNDLE", filepath.Join(dir, "ca.pem"))
			if _, err := mountTLS(t, costest.StartTLS(t, certificate), nil).Stat(t.Context(), ""); err != nil {
				t.Error(err)
			}
			t.Setenv("AWS_CA_BUNDLE", filepath.Join(dir, "server.key"))
			if _, err := New("s3://b", nil, nil); err == nil || !strings.Contains(err.Error(), "AWS_CA_BUNDLE") {
				t.Errorf("a file without certificates: %v", err)
			}
		})
		again := exec.Command(os.Args[0], "-test.run=^TestHTTPS$", "-test.v")
		again.Env = append(os.Environ(), certificates+"="+dir, "SSL_CERT_FILE="+filepath.Join(dir, "ca.pem"))
		if said, err := again.CombinedOutput(); err != nil || !bytes.Contains(said, []byte("--- PASS: TestHTTPS/SSE-C")) {
			t.Errorf("with SSL_CERT_FILE: %v\n%s", err, said)
		}
		return
	}
	own := base64.StdEncoding.EncodeToString(ufstest.Bytes(32))
	for _, test := range []struct {
		name    string
		options map[string]string
		wrong   func(r *http.Request) string
	}{
		{"plain", nil, func(r *http.Request) string { return encrypted(r, "", "") }},
		{"requester pays", map[string]string{requesterPays: "true"}, func(r *http.Request) string {
			if r.Header.Get("X-Amz-Request-Payer") != "requester" {
				return "nobody pays"
			}
			return ""
		}},
		{"SSE-S3", map[string]string{encryption: "SSE-S3"}, func(r *http.Request) string { return encrypted(r, "AES256", "") }},
		{"SSE-KMS", map[string]string{encryption: "SSE-KMS", encryptionKey: "key-7"}, func(r *http.Request) string { return encrypted(r, "aws:kms", "key-7") }},
		{"encryption of Alluxio", map[string]string{"alluxio.underfs.s3.server.side.encryption.enabled": "true"}, func(r *http.Request) string { return encrypted(r, "AES256", "") }},
		{"context and ACL", map[string]string{encryption: "SSE-KMS", "fs.s3a.encryption.context": "a=b, c=d", "fs.s3a.acl.default": "BucketOwnerFullControl"}, func(r *http.Request) string {
			var context, acl string
			if yes, _ := creates(r); yes {
				context, acl = base64.StdEncoding.EncodeToString([]byte(`{"a":"b","c":"d"}`)), "bucket-owner-full-control"
			}
			if r.Header.Get("X-Amz-Server-Side-Encryption-Context") != context || r.Header.Get("X-Amz-Acl") != acl {
				return "another context or ACL"
			}
			return ""
		}},
		{"SSE-C", map[string]string{encryption: "SSE-C", encryptionKey: own}, func(r *http.Request) string { return ownKeyed(r, own) }},
	} {
		t.Run(test.name, func(t *testing.T) {
			s := costest.StartTLS(t, certificate)
			s.Fault = func(w http.ResponseWriter, r *http.Request) bool {
				wrong := test.wrong(r)
				if wrong != "" {
					t.Errorf("%s %s: %s", r.Method, r.URL, wrong)
					costest.Refuse(w, http.StatusBadRequest, "InvalidRequest", wrong)
				}
				return wrong != ""
			}
			useAll(t, mountTLS(t, s, test.options))
		})
	}
}

func mountTLS(t *testing.T, s *costest.Server, more map[string]string) *object.UFS {
	t.Helper()
	options := map[string]string{endpoint: "https://" + s.Suffix, pathStyle: "false", listV1: "true", accessKey: s.ID, secretKey: s.Secret, partSize: "5MB"}
	for name, value := range more {
		options[name] = value
	}
	opt, err := configure("s3://"+s.Bucket+"/in", options, nil)
	if err != nil {
		t.Fatal(err)
	}
	opt.MostCopy = 5 << 20
	u, err := object.New(opt)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { u.Close() })
	return u
}

// useAll makes each kind of request.
func useAll(t *testing.T, u *object.UFS) {
	ctx := t.Context()
	for name, size := range map[string]int{"small": 1000, "large": 5<<20 + 1000} { // large is written and copied in parts
		data := ufstest.Bytes(size)
		w, err := ufs.Create(ctx, u, name, 0o644)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := w.Write(data); err != nil {
			t.Fatal(err)
		}
		info, err := w.Commit(ctx)
		if err != nil {
			t.Fatal(err)
		}
		original := ufs.Object{Name: name, Version: info.Version}
		if info, err = u.MoveFile(ctx, original, ufs.Object{Name: name + " moved"}); err != nil {
			t.Fatal(err)
		}
		if err := u.RemoveFiles(ctx, []ufs.Object{original})[0]; err != nil {
			t.Fatal(err)
		}
		if got, err := ufstest.Read(ctx, u, name+" moved", info.Version, 10, info.Size-10); err != nil || !bytes.Equal(got, data[10:]) {
			t.Errorf("%s: %d bytes, %v", name, len(got), err)
		}
	}
	if all, err := ufstest.Collect(ctx, u, ""); err != nil || len(all) != 2 {
		t.Errorf("listed %v, %v", all, err)
	}
	if err := u.Remove(ctx, "small moved"); err != nil {
		t.Error(err)
	}
	if _, err := u.Sweep(ctx, time.Hour); err != nil {
		t.Error(err)
	}
}

// creates says whether a request makes an object or begins to. copies: of another one.
func creates(r *http.Request) (yes, copies bool) {
	query := r.URL.Query()
	yes = r.Method == http.MethodPut && !query.Has("uploadId") || r.Method == http.MethodPost && query.Has("uploads")
	return yes, r.Header.Get("X-Amz-Copy-Source") != ""
}

// encrypted says what is wrong with a request of a mount whose store keeps the keys: it names the kind of encryption where it makes
// an object, and nowhere else, where Amazon refuses it.
func encrypted(r *http.Request, kind, key string) string {
	if yes, _ := creates(r); !yes {
		kind, key = "", ""
	}
	if got := r.Header.Get("X-Amz-Server-Side-Encryption"); got != kind {
		return "encryption " + got + ", not " + kind
	}
	if got := r.Header.Get("X-Amz-Server-Side-Encryption-Aws-Kms-Key-Id"); got != key {
		return "key " + got + ", not " + key
	}
	return ""
}

// ownKeyed says what is wrong with a request of a mount that has the key: it is in all requests about bytes.
func ownKeyed(r *http.Request, key string) string {
	makes, copies := creates(r)
	part := r.Method == http.MethodPut
	reads := (r.Method == http.MethodGet || r.Method == http.MethodHead) && r.URL.Path != "/" && r.URL.RawQuery == ""
	if (makes || part || reads) && r.Header.Get("X-Amz-Server-Side-Encryption-Customer-Key") != key {
		return "the key is missing"
	}
	if copies && r.Header.Get("X-Amz-Copy-Source-Server-Side-Encryption-Customer-Key") != key {
		return "the key of what is copied is missing"
	}
	return ""
}

// makeCertificates writes the certificate of an authority, and of a server that it vouches for.
func makeCertificates(t *testing.T, dir string) {
	t.Helper()
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	write := func(name, kind string, der []byte) {
		t.Helper()
		check(os.WriteFile(filepath.Join(dir, name), pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}), 0o600))
	}
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	check(err)
	authority := &x509.Certificate{
		SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: "authority"}, NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(time.Hour),
		IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign,
	}
	der, err := x509.CreateCertificate(rand.Reader, authority, authority, key.Public(), key)
	check(err)
	write("ca.pem", "CERTIFICATE", der)
	serverKey, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	check(err)
	server := &x509.Certificate{
		SerialNumber: big.NewInt(2), NotBefore: authority.NotBefore, NotAfter: authority.NotAfter, DNSNames: []string{"*.cos.localhost"},
		KeyUsage: x509.KeyUsageDigitalSignature, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth},
	}
	der, err = x509.CreateCertificate(rand.Reader, server, authority, serverKey.Public(), key)
	check(err)
	write("server.pem", "CERTIFICATE", der)
	der, err = x509.MarshalPKCS8PrivateKey(serverKey)
	check(err)
	write("server.key", "PRIVATE KEY", der)
}

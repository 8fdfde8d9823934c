package pki

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"fmt"
	"time"
)

const (
	authorityLife = 30 * 365 * 24 * time.Hour

	// earliest is a time that no right clock is behind: the start of 2026.
	earliest = 1767225600

	// Life is how long a certificate is valid by default.
	Life = 365 * 24 * time.Hour

	// skew is how early a certificate is accepted, by a host whose clock is behind.
	skew = 5 * time.Minute
)

// Authority issues the certificates of one cluster.
type Authority struct {
	Certificate *x509.Certificate
	key         crypto.Signer
}

// NewKey makes a private key.
func NewKey() (crypto.Signer, error) { return ecdsa.GenerateKey(elliptic.P256(), rand.Reader) }

// NewAuthority makes the authority of a new cluster. It stays valid when a wrong clock is corrected.
func NewAuthority(now time.Time) (*Authority, error) {
	key, err := NewKey()
	if err != nil {
		return nil, err
	}
	self := &x509.Certificate{
		Subject:   pkix.Name{CommonName: "goosefs authority " + rand.Text()[:8]},
		NotBefore: time.Unix(0, 0), NotAfter: time.Unix(max(now.Unix(), earliest), 0).Add(authorityLife),
		IsCA: true, BasicConstraintsValid: true, MaxPathLenZero: true, KeyUsage: x509.KeyUsageCertSign,
	}
	c, err := sign(self, self, key.Public(), key)
	if err != nil {
		return nil, err
	}
	return &Authority{c, key}, nil
}

// Issue makes a certificate for the holder of a key. It ends with the authority's own at the latest.
func (a *Authority) Issue(name Name, key crypto.PublicKey, from, until time.Time) (*x509.Certificate, error) {
	if err := name.Check(); err != nil {
		return nil, err
	}
	if until.After(a.Certificate.NotAfter) {
		until = a.Certificate.NotAfter
	}
	if !until.After(from) {
		return nil, fmt.Errorf("a certificate from %s until %s is never valid; the authority ends on %s", stamp(from), stamp(until), stamp(a.Certificate.NotAfter))
	}
	uses := []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}
	if name.Role != Client {
		uses = append(uses, x509.ExtKeyUsageServerAuth)
	}
	return sign(&x509.Certificate{
		Subject: name.subject(), NotBefore: from, NotAfter: until,
		BasicConstraintsValid: true, KeyUsage: x509.KeyUsageDigitalSignature, ExtKeyUsage: uses,
	}, a.Certificate, key, a.key)
}

func sign(template, parent *x509.Certificate, key crypto.PublicKey, by crypto.Signer) (*x509.Certificate, error) {
	der, err := x509.CreateCertificate(rand.Reader, template, parent, key, by)
	if err != nil {
		return nil, err
	}
	return x509.ParseCertificate(der)
}

func stamp(t time.Time) string { return t.UTC().Format(time.RFC3339) }

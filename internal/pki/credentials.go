// Package pki is the certificates of a cluster: what they name, the authority that issues them, and the folder in which a host
// keeps its own.
//
// A certificate names a role and a user, and no host: its subject has the organization goosefs:ROLE and the user as its common
// name (but see [Name.Stored]). So it holds wherever its process runs, and any authority can issue one.
//
// A renewal keeps the key, so it replaces one file, and processes that share a [Folder] need no lock. A revocation is by name and
// time, so it also covers renewals of which nobody kept a list. A [Token] is signed with the authority's key, so masters store
// nothing for it. A cluster token comes before the authority, and masters store its secret (token.go).
//
// How do revocations survive a restore? Masters sign them, hosts keep the statement, and return it to masters that know less (statement.go,
// roles/daemon/renewal.go, roles/master/certificates.go).
package pki

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
)

// Credentials are what the files of a folder mean. They are never changed.
type Credentials struct {
	Authorities []*x509.Certificate // that are trusted
	Own         *tls.Certificate    // nil if there is no key that this user can read
	Name        Name                // in Own
	Authority   *Authority          // nil unless its key is here
	Revoked     Revoked
	Masters     []string // see [MastersFile]

	tokenKey, secretsKey []byte // what masters share besides the authority; may be nil
}

// Parse reads the files of a folder.
func (f Files) Parse() (*Credentials, error) {
	c := &Credentials{tokenKey: f[TokenKeyFile], secretsKey: f[SecretsKeyFile], Masters: strings.Fields(string(f[MastersFile]))}
	var err error
	if f[AuthorityFile] == nil && len(c.Masters) > 0 { // the masters have yet to meet
		return c, nil
	}
	if f[AuthorityFile] == nil {
		return nil, fmt.Errorf("there is no %s: run goosefs tls join, or goosefs tls init on the first master of a cluster", AuthorityFile)
	}
	if c.Authorities, err = ParseCertificates(f[AuthorityFile]); err != nil {
		return nil, fmt.Errorf("%s: %w", AuthorityFile, err)
	}
	if c.Revoked, err = ParseRevoked(f[RevokedFile]); err != nil {
		return nil, fmt.Errorf("%s: %w", RevokedFile, err)
	}
	if f[AuthorityKeyFile] != nil {
		if c.Authority, err = authorityOf(c.Authorities, f[AuthorityKeyFile]); err != nil {
			return nil, fmt.Errorf("%s: %w", AuthorityKeyFile, err)
		}
	}
	if f[KeyFile] == nil {
		return c, nil
	}
	own, err := tls.X509KeyPair(f[CertificateFile], f[KeyFile])
	if err != nil {
		return nil, fmt.Errorf("%s and %s: %w", CertificateFile, KeyFile, err)
	}
	if c.Name, err = NameOf(own.Leaf); err != nil {
		return nil, fmt.Errorf("%s: %w", CertificateFile, err)
	}
	if c.Authority != nil { // for hosts that join, which know only its hash
		own.Certificate = append(own.Certificate, c.Authority.Certificate.Raw)
	}
	c.Own = &own
	return c, nil
}

// authorityOf finds the certificate that a key belongs to.
func authorityOf(trusted []*x509.Certificate, key []byte) (a *Authority, err error) {
	for _, c := range trusted {
		var pair tls.Certificate
		if pair, err = tls.X509KeyPair(EncodeCertificates(c), key); err == nil {
			return &Authority{c, pair.PrivateKey.(crypto.Signer)}, nil
		}
	}
	return nil, err
}

// Verify checks the chain of certificates that a peer showed as a client or as a server, and returns its name.
func (c *Credentials) Verify(chain []*x509.Certificate, use x509.ExtKeyUsage, now time.Time) (Name, error) {
	if len(chain) == 0 {
		return Name{}, errors.New("there is no certificate")
	}
	leaf := chain[0]
	name, err := NameOf(leaf)
	if err != nil {
		return Name{}, err
	}
	switch {
	case now.After(leaf.NotAfter):
		return Name{}, fmt.Errorf("the certificate of %s expired on %s", name, stamp(leaf.NotAfter))
	case now.Add(skew).Before(leaf.NotBefore):
		return Name{}, fmt.Errorf("the certificate of %s is valid from %s on: check the clocks", name, stamp(leaf.NotBefore))
	case now.Before(leaf.NotBefore):
		now = leaf.NotBefore
	}
	_, err = leaf.Verify(x509.VerifyOptions{Roots: pool(c.Authorities), Intermediates: pool(chain[1:]), CurrentTime: now, KeyUsages: []x509.ExtKeyUsage{use}})
	switch {
	case errors.As(err, new(x509.UnknownAuthorityError)):
		return Name{}, fmt.Errorf("the certificate of %s is of another authority, %q", name, leaf.Issuer.CommonName)
	case err != nil:
		return Name{}, fmt.Errorf("the certificate of %s: %w", name, err)
	case c.Revoked.Has(leaf):
		return Name{}, fmt.Errorf("the certificate of %s is revoked", name)
	}
	return name, nil
}

// Trusts reports whether c and other have an authority in common.
func (c *Credentials) Trusts(other *Credentials) bool {
	return slices.ContainsFunc(other.Authorities, func(a *x509.Certificate) bool { return slices.ContainsFunc(c.Authorities, a.Equal) })
}

func pool(list []*x509.Certificate) *x509.CertPool {
	p := x509.NewCertPool()
	for _, c := range list {
		p.AddCert(c)
	}
	return p
}

// Due says whether a certificate is to be renewed: less than a third of its life is left.
func Due(c *x509.Certificate, now time.Time) bool {
	return c.NotAfter.Sub(now) < c.NotAfter.Sub(c.NotBefore)/3
}

// ErrNoAuthority is the error of issuing without the authority's key.
var ErrNoAuthority = errors.New("the authority's key, " + AuthorityKeyFile + ", is not here or not readable")

// Issue makes a certificate that no revocation covers.
func (c *Credentials) Issue(name Name, key crypto.PublicKey, now time.Time, life time.Duration) (*x509.Certificate, error) {
	if c.Authority == nil {
		return nil, ErrNoAuthority
	}
	from := c.Revoked.Next(name, now)
	return c.Authority.Issue(name, key, from, from.Add(life))
}

// Renew makes a certificate with the name, the key and the length of life of another, which the caller has reason to trust. A master's
// lasts a year at most.
func (c *Credentials) Renew(old *x509.Certificate, now time.Time) (*x509.Certificate, error) {
	name, err := NameOf(old)
	if err != nil {
		return nil, err
	}
	if c.Revoked.Has(old) {
		return nil, fmt.Errorf("the certificate of %s is revoked", name)
	}
	life := old.NotAfter.Sub(old.NotBefore)
	if name.Role == Master { // it may be extended
		life = min(life, Life)
	}
	return c.Issue(name, old.PublicKey, now, life)
}

// Extend makes an expired certificate valid again, and due. It keeps its first second, so every revocation of the old one covers the
// new one, also those that these credentials lack.
func (c *Credentials) Extend(old *x509.Certificate, now time.Time) (*x509.Certificate, error) {
	name, err := NameOf(old)
	switch {
	case err != nil:
		return nil, err
	case c.Authority == nil:
		return nil, ErrNoAuthority
	}
	return c.Authority.Issue(name, old.PublicKey, old.NotBefore, now.Add(min(old.NotAfter.Sub(old.NotBefore), Life)/3))
}

// Grant makes the files for the holder of a key, but for that key. A master gets the keys that masters share, too.
func (c *Credentials) Grant(name Name, key crypto.PublicKey, now time.Time, life time.Duration) (Files, error) {
	issued, err := c.Issue(name, key, now, life)
	if err != nil {
		return nil, err
	}
	files := Files{AuthorityFile: EncodeCertificates(c.Authorities...), CertificateFile: EncodeCertificates(issued)}
	if name.Role == Master {
		files[AuthorityKeyFile], err = EncodeKey(c.Authority.key)
		if c.HasClusterToken() {
			files[TokenKeyFile] = c.tokenKey
		}
		if c.secretsKey != nil {
			files[SecretsKeyFile] = c.secretsKey
		}
	}
	return files, err
}

// NewFiles makes a key, and all the files of a folder for it.
func (c *Credentials) NewFiles(name Name, now time.Time, life time.Duration) (Files, error) {
	key, err := NewKey()
	if err != nil {
		return nil, err
	}
	files, err := c.Grant(name, key.Public(), now, life)
	if err != nil {
		return nil, err
	}
	files[KeyFile], err = EncodeKey(key)
	return files, err
}

// Refresh returns the files that a name is to have. Of those that it had, the key stays if they are this authority's and for this name, and
// so does the certificate until it is due.
func (c *Credentials) Refresh(had Files, name Name, now time.Time) (Files, error) {
	if c.Authority == nil {
		return nil, ErrNoAuthority
	}
	old, err := had.Parse()
	if err != nil || old.Name != name || c.Revoked.Has(old.Own.Leaf) || old.Own.Leaf.CheckSignatureFrom(c.Authority.Certificate) != nil {
		return c.NewFiles(name, now, Life)
	}
	files, err := c.Grant(name, old.Own.Leaf.PublicKey, now, Life)
	if err != nil {
		return nil, err
	}
	files[KeyFile] = had[KeyFile]
	if !Due(old.Own.Leaf, now) {
		files[CertificateFile] = had[CertificateFile]
	}
	return files, nil
}

// Credentials are those of a folder that has only the authority.
func (a *Authority) Credentials() *Credentials {
	return &Credentials{Authorities: []*x509.Certificate{a.Certificate}, Authority: a}
}

// Files are those of such a folder.
func (a *Authority) Files() (Files, error) {
	key, err := EncodeKey(a.key)
	return Files{AuthorityFile: EncodeCertificates(a.Certificate), AuthorityKeyFile: key}, err
}

// Check verifies the own certificate, as others would.
func (c *Credentials) Check(now time.Time) error {
	if c.Own == nil {
		return errors.New("there is no certificate")
	}
	chain, err := x509.ParseCertificates(slices.Concat(c.Own.Certificate...))
	if err == nil {
		_, err = c.Verify(chain, x509.ExtKeyUsageClientAuth, now)
	}
	return err
}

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

package pki

import (
	"crypto"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"
)

// Statement is what a cluster has revoked. Masters sign it and hosts keep it, so any host can return it to masters that have lost it,
// and none can add to it.
type Statement struct {
	Revoked Revoked
	Keys    []string // ids of access keys, oldest first
}

// Includes reports whether s has all revocations of another statement.
func (s Statement) Includes(other Statement) bool {
	for name, until := range other.Revoked {
		if !s.Revoked.Covers(name, until) {
			return false
		}
	}
	return !slices.ContainsFunc(other.Keys, func(id string) bool { return !slices.Contains(s.Keys, id) })
}

// signedStatement is a statement as it is sent and stored.
type signedStatement struct {
	Revoked   string
	Keys      []string
	Chain     [][]byte // of the master
	Signature []byte
}

// message is what is signed. Its prefix keeps the signature from being valid for anything else.
func (s signedStatement) message() []byte {
	return fmt.Appendf(nil, "goosefs revocations\n%q\n%q", s.Revoked, s.Keys)
}

// Sign signs a statement with the own key.
func (c *Credentials) Sign(s Statement) ([]byte, error) {
	if c.Own == nil {
		return nil, errors.New("there is no certificate")
	}
	key, able := c.Own.PrivateKey.(crypto.Signer)
	if !able {
		return nil, errors.New("the key cannot sign")
	}
	signed := signedStatement{Revoked: string(s.Revoked.Encode()), Keys: s.Keys, Chain: c.Own.Certificate}
	input, hash := signed.message(), crypto.Hash(0)
	if algorithmOf(key.Public()) != x509.PureEd25519 {
		sum := sha256.Sum256(input)
		input, hash = sum[:], crypto.SHA256
	}
	var err error
	if signed.Signature, err = key.Sign(rand.Reader, input, hash); err != nil {
		return nil, err
	}
	return json.Marshal(signed)
}

func algorithmOf(key crypto.PublicKey) x509.SignatureAlgorithm {
	switch key.(type) {
	case ed25519.PublicKey:
		return x509.PureEd25519
	case *rsa.PublicKey:
		return x509.SHA256WithRSA
	}
	return x509.ECDSAWithSHA256
}

// ReadStatement reads what [Credentials.Sign] has made, if a master of a trusted authority has signed it. Its certificate may have
// expired since, but must not be revoked.
func (c *Credentials) ReadStatement(text []byte) (Statement, error) {
	var signed signedStatement
	if err := json.Unmarshal(text, &signed); err != nil {
		return Statement{}, err
	}
	chain, err := x509.ParseCertificates(slices.Concat(signed.Chain...))
	if err != nil || len(chain) == 0 {
		return Statement{}, errors.New("the statement has no certificate")
	}
	signer := chain[0]
	name, err := c.Verify(chain, x509.ExtKeyUsageClientAuth, signer.NotBefore)
	if err != nil {
		return Statement{}, err
	}
	if name.Role != Master {
		return Statement{}, fmt.Errorf("the statement is signed by %s, which is no master", name)
	}
	if err := signer.CheckSignature(algorithmOf(signer.PublicKey), signed.message(), signed.Signature); err != nil {
		return Statement{}, fmt.Errorf("the signature of the statement: %w", err)
	}
	revoked, err := ParseRevoked([]byte(signed.Revoked))
	return Statement{revoked, signed.Keys}, err
}

// Voucher is a host's word that the holder of a key is one of its users. It is a certificate that the host has signed with its own key,
// followed by the host's. It names no role, so nothing takes it for a certificate of the authority.
type Voucher struct {
	User        string
	Host        Name
	Certificate *x509.Certificate // of the host: the voucher is void once that is
}

const (
	voucherOrganization = "goosefs voucher"

	// voucherLife is how long a voucher opens connections. It begins as long before it is made, for the clocks of hosts differ.
	voucherLife = time.Hour
)

// Vouches says whether the holder of a name may vouch for users: it can use their files anyway. So may client/root, the name that release
// 0.6 stored in the certificates of hosts that mount.
func (n Name) Vouches() bool { return n.Role != "" && n.Role != Client || n == Name{Client, "root"} }

// IsVoucher says whether a chain of certificates claims to be a voucher.
func IsVoucher(chain []*x509.Certificate) bool {
	return len(chain) > 1 && slices.Equal(chain[0].Subject.Organization, []string{voucherOrganization})
}

// Vouch makes a key, and a voucher for it. [Credentials.ParseVoucher] reads the text.
func (c *Credentials) Vouch(user string, now time.Time) ([]byte, error) {
	if c.Own == nil {
		return nil, errors.New("there is no certificate")
	}
	signer, able := c.Own.PrivateKey.(crypto.Signer)
	if !able {
		return nil, errors.New("the key cannot sign")
	}
	own, err := x509.ParseCertificates(slices.Concat(c.Own.Certificate...))
	if err != nil {
		return nil, err
	}
	key, err := NewKey()
	if err != nil {
		return nil, err
	}
	leaf, err := sign(&x509.Certificate{
		Subject:   pkix.Name{Organization: []string{voucherOrganization}, CommonName: user},
		NotBefore: now.Add(-voucherLife), NotAfter: now.Add(voucherLife),
	}, own[0], key.Public(), signer)
	if err != nil {
		return nil, err
	}
	text, err := EncodeKey(key)
	return slices.Concat(text, EncodeCertificates(leaf), EncodeCertificates(own...)), err
}

// ParseVoucher reads what [Credentials.Vouch] has made, if a host of this cluster has made it.
func (c *Credentials) ParseVoucher(text []byte, now time.Time) (*tls.Certificate, error) {
	pair, err := tls.X509KeyPair(text, text)
	if err != nil {
		return nil, err
	}
	chain, err := ParseCertificates(text)
	if err == nil {
		_, err = c.VerifyVoucher(chain, now)
	}
	if err != nil {
		return nil, err
	}
	return &pair, nil
}

// VerifyVoucher checks the chain that a client has shown as a voucher.
func (c *Credentials) VerifyVoucher(chain []*x509.Certificate, now time.Time) (Voucher, error) {
	if !IsVoucher(chain) {
		return Voucher{}, errors.New("this is no voucher")
	}
	host, err := c.Verify(chain[1:], x509.ExtKeyUsageClientAuth, now)
	switch leaf := chain[0]; {
	case err != nil:
		return Voucher{}, err
	case !host.Vouches():
		return Voucher{}, fmt.Errorf("%s is no host, and vouches for nobody", host)
	case chain[1].CheckSignature(leaf.SignatureAlgorithm, leaf.RawTBSCertificate, leaf.Signature) != nil:
		return Voucher{}, fmt.Errorf("the voucher is not signed by %s", host)
	case leaf.Subject.CommonName == "":
		return Voucher{}, fmt.Errorf("the voucher of %s names no user", host)
	case now.Before(leaf.NotBefore) || now.After(leaf.NotAfter):
		return Voucher{}, fmt.Errorf("the voucher of %s is valid from %s until %s: check the clocks", host, stamp(leaf.NotBefore), stamp(leaf.NotAfter))
	}
	return Voucher{chain[0].Subject.CommonName, host, chain[1]}, nil
}

package pki

import (
	"crypto"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha256"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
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

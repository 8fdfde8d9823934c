package pki

import (
	"crypto/hmac"
	"crypto/sha256"
	"crypto/x509"
	"errors"
	"fmt"
	"time"
)

// Request asks a master for a certificate without revealing the token.
//
// Host and master each prove that they know the token's secret, by an HMAC over the request and the hash of the authority that
// certified the server of their TLS connection. This is channel binding as in RFC 5929: a false master cannot make the master's
// proof, and the host's proof is of no use to it at a true one.
type Request struct {
	Token     string // as [ParseToken] reads it, without the secret
	Host      string
	Role      Role   // that the host wants: see [Token.NameFor]
	PublicKey []byte // PKIX, DER
	Proof     []byte
}

// The two sides of a request.
const (
	hostSide   = "host"
	masterSide = "master"
)

func (r Request) proof(side, secret, authority string) []byte {
	mac := hmac.New(sha256.New, []byte(secret))
	fmt.Fprintf(mac, "goosefs join %s %q %q %q %q %x", side, authority, r.Token, r.Host, r.Role, r.PublicKey)
	return mac.Sum(nil)
}

// Request makes the request for a server that the authority with this hash has certified.
func (t Token) Request(authority, host string, role Role, publicKey []byte) Request {
	r := Request{Token: t.String() + "/", Host: host, Role: role, PublicKey: publicKey}
	r.Proof = r.proof(hostSide, t.secret, authority)
	return r
}

// Confirms reports whether the answer to a request comes from a holder of the token's secret.
func (t Token) Confirms(authority string, r Request, proof []byte) bool {
	return hmac.Equal(proof, r.proof(masterSide, t.secret, authority))
}

// Answer checks a request. It returns the name that the host gets, its files but for its key, and the master's proof.
func (c *Credentials) Answer(r Request, now time.Time) (Name, Files, []byte, error) {
	if c.Authority == nil {
		return Name{}, nil, nil, ErrNoAuthority
	}
	t, err := ParseToken(r.Token)
	if err != nil {
		return Name{}, nil, nil, err
	}
	secret, err := c.secretOf(t)
	if err != nil {
		return Name{}, nil, nil, err
	}
	authority := Hash(c.Authority.Certificate)
	if !hmac.Equal(r.Proof, r.proof(hostSide, secret, authority)) {
		return Name{}, nil, nil, ErrWrongToken
	}
	t.secret = secret
	name, err := c.admit(t, r.Host, r.Role, now)
	if err != nil {
		return Name{}, nil, nil, err
	}
	key, err := x509.ParsePKIXPublicKey(r.PublicKey)
	if err != nil {
		return Name{}, nil, nil, fmt.Errorf("the public key: %w", err)
	}
	files, err := c.Grant(name, key, now, Life)
	return name, files, r.proof(masterSide, secret, authority), err
}

// secretOf is the secret that a token must have.
func (c *Credentials) secretOf(t Token) (string, error) {
	switch {
	case !t.IsCluster():
		return c.Authority.secretOf(t)
	case c.tokenKey == nil:
		return "", errors.New("this cluster has no cluster token, or it is revoked: " + newTokenRemedy)
	}
	return string(c.tokenKey), nil
}

// ErrWrongToken is the refusal of a token whose secret is not the right one.
var ErrWrongToken = errors.New("the token is damaged, or of another cluster")

const newTokenRemedy = "make a new one on a master, with goosefs token --valid 1h, or with goosefs tls token master for a master"

// Admit checks a token, and returns the name that it gives to a host.
func (c *Credentials) Admit(t Token, host string, now time.Time) (Name, error) {
	return c.admit(t, host, "", now)
}

// admit is Admit for a host that wants a role.
func (c *Credentials) admit(t Token, host string, want Role, now time.Time) (Name, error) {
	if c.Authority == nil {
		return Name{}, ErrNoAuthority
	}
	secret, err := c.secretOf(t)
	name := t.NameFor(host, want)
	if t.IsCluster() {
		t.From = time.Unix(0, 0) // its secret does not cover what the host says of it
	}
	switch {
	case err != nil:
		return Name{}, err
	case !hmac.Equal([]byte(secret), []byte(t.secret)):
		return Name{}, ErrWrongToken
	case t.IsCluster() && !c.HasClusterToken():
		return Name{}, errors.New("the cluster token is revoked: " + newTokenRemedy)
	case !t.IsCluster() && now.After(t.Until):
		return Name{}, fmt.Errorf("the token expired on %s: %s", stamp(t.Until), newTokenRemedy)
	}
	names := []Name{name}
	if t.Name.User == "" { // a revoked host does not come back in another role
		for _, role := range hostRoles() {
			names = append(names, Name{role, host})
		}
	}
	for _, n := range names {
		if c.Revoked.Covers(n, t.From) {
			return Name{}, fmt.Errorf("%s was revoked after the token was made: %s", n, newTokenRemedy)
		}
	}
	return name, name.Check()
}

// NameFor is the name that a token gives to a host that wants a role. A host that wants to be a client only mounts, and administers only
// if the token is made for that.
func (t Token) NameFor(host string, want Role) Name {
	switch {
	case t.Name.User != "":
		return t.Name
	case want == Client && t.Name.Role != Admin:
		return Name{Mount, host}
	case want != "" && t.Name.Role == Master:
		return Name{want, host}
	}
	return Name{t.Name.Role, host}
}

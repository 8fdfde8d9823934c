package pki

import (
	"bytes"
	"crypto/hkdf"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
)

// A Token lets a host get a certificate. By the hash the host knows the right masters; by the secret they know that the holder of
// the authority's key made the token. [Request] says how both prove that.
type Token struct {
	Authority string // SHA-256 of its certificate, in hexadecimal; empty in a cluster token
	Name      Name   // without a user: the host names itself
	From      time.Time
	Until     time.Time
	secret    string
}

const tokenPrefix = "goosefs1"

// Hash is what a token has of an authority's certificate.
func Hash(authority *x509.Certificate) string {
	sum := sha256.Sum256(authority.Raw)
	return hex.EncodeToString(sum[:])
}

// NewToken makes a token. That of a client must name its user.
func (c *Credentials) NewToken(name Name, now time.Time, life time.Duration) (t Token, err error) {
	if c.Authority == nil {
		return t, ErrNoAuthority
	}
	if name.User != "" || !slices.Contains(hostRoles(), name.Role) {
		if err := name.Check(); err != nil {
			return t, err
		}
	}
	t = Token{Authority: Hash(c.Authority.Certificate), Name: name, From: c.Revoked.Next(name, now), Until: now.Add(life).Truncate(time.Second)}
	t.secret, err = c.Authority.secretOf(t)
	return t, err
}

func (a *Authority) secretOf(t Token) (string, error) {
	key, err := x509.MarshalPKCS8PrivateKey(a.key)
	mac := hmac.New(sha256.New, key)
	mac.Write([]byte(t.String()))
	return hex.EncodeToString(mac.Sum(nil)), err
}

// String is the token without its secret.
func (t Token) String() string {
	return fmt.Sprintf("%s/%s/%s/%d/%d", tokenPrefix, t.Authority, t.Name, t.From.Unix(), t.Until.Unix())
}

// Reveal is the whole token, as [ParseToken] reads it.
func (t Token) Reveal() string { return t.String() + "/" + t.secret }

// ParseToken reads a token. It does not check it.
func ParseToken(text string) (Token, error) {
	parts := strings.Split(strings.TrimSpace(text), "/")
	if len(parts) == 7 && parts[0] == tokenPrefix {
		role, bad := ParseRole(parts[2])
		from, early := strconv.ParseInt(parts[4], 10, 64)
		until, late := strconv.ParseInt(parts[5], 10, 64)
		if errors.Join(bad, early, late) == nil {
			return Token{parts[1], Name{role, parts[3]}, time.Unix(from, 0), time.Unix(until, 0), parts[6]}, nil
		}
	}
	return Token{}, errors.New("this is not a token: goosefs tls token prints one")
}

// A cluster token is a random text that exists before its cluster. As a [Token] it names no authority, admits every role and does not
// expire. The authority does not derive from it, so its holder has nothing left once it is revoked.

// minTokenLength is 128 bits in hexadecimal. Whoever answers at a master's address can test guesses offline.
const minTokenLength = 32

// NewClusterToken returns the text of a new cluster token.
func NewClusterToken() string { return strings.ToLower(rand.Text() + rand.Text()) }

// ClusterTokenName is the name under which the cluster token is revoked. No host has it.
func ClusterTokenName() Name { return Name{Master, "(cluster-token)"} }

// ReadToken reads the contents of a token file: a cluster token, or one that a master has made. Errors never quote the text.
func ReadToken(file []byte) (Token, error) {
	text := strings.TrimSpace(strings.TrimPrefix(string(file), "\ufeff"))
	switch {
	case bytes.HasPrefix(file, []byte{0xff, 0xfe}), bytes.HasPrefix(file, []byte{0xfe, 0xff}):
		return Token{}, errors.New("the file is in UTF-16: save it as ASCII or UTF-8")
	case strings.HasPrefix(text, tokenPrefix+"/"):
		t, err := ParseToken(text)
		if err != nil || len(t.secret) != 2*sha256.Size || t.IsCluster() {
			return Token{}, errors.New("the token is incomplete or damaged: copy it again")
		}
		return t, nil
	case strings.ContainsFunc(text, func(r rune) bool { return r <= ' ' || r > '~' }):
		return Token{}, errors.New("this is not a token, which is one word in ASCII: goosefs token prints one")
	case len(text) < minTokenLength:
		return Token{}, fmt.Errorf("the token is too short: it has %d characters and needs %d; goosefs token prints one", len(text), minTokenLength)
	}
	key, err := hkdf.Key(sha256.New, []byte(text), nil, "goosefs cluster token", sha256.Size)
	return Token{Name: Name{Role: Master}, From: time.Unix(0, 0), Until: time.Unix(0, 0), secret: hex.EncodeToString(key)}, err
}

// IsCluster reports whether t is a cluster token.
func (t Token) IsCluster() bool { return t.Authority == "" }

// Found creates the authority of a cluster that admits the cluster token t, or none if t is zero. It returns the files of its first master.
func (t Token) Found(host string, now time.Time) (Files, error) {
	a, err := NewAuthority(now)
	if err != nil {
		return nil, err
	}
	c := a.Credentials()
	if t.secret != "" {
		c.tokenKey = []byte(t.secret)
	}
	return c.NewFiles(Name{Master, host}, now, Life)
}

// Adopt returns the files with which a master admits the cluster token t from now on. There are none if the cluster has had such a token.
func (c *Credentials) Adopt(t Token) Files {
	if _, revoked := c.Revoked[ClusterTokenName()]; !t.IsCluster() || c.Authority == nil || c.tokenKey != nil || revoked {
		return nil
	}
	return Files{TokenKeyFile: []byte(t.secret)}
}

// Contradicts reports whether the credentials are known to be of another cluster than a token.
func (c *Credentials) Contradicts(t Token) bool {
	if t.IsCluster() {
		return c.tokenKey != nil && string(c.tokenKey) != t.secret
	}
	for _, a := range c.Authorities {
		if Hash(a) == t.Authority {
			return false
		}
	}
	return true
}

// KnowsClusterToken reports whether these are the credentials of a master whose cluster has had a cluster token, revoked or not.
func (c *Credentials) KnowsClusterToken() bool { return c.tokenKey != nil }

// HasClusterToken reports whether these are a master's credentials that admit a cluster token.
func (c *Credentials) HasClusterToken() bool {
	_, revoked := c.Revoked[ClusterTokenName()]
	return c.tokenKey != nil && !revoked
}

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

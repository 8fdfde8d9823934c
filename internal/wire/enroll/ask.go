package enroll

import (
	"context"
	"crypto"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"slices"
	"strings"
	"sync"
	"time"

	"goosefs/internal/pki"
	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

const answerTimeout = 3 * time.Second

// State is what a master's address answers to a token.
type State int

// Only Waiting, Untimely and Granted are authenticated.
const (
	Silent   State = iota // it does not answer, or cannot issue certificates
	Plain                 // it has no TLS
	Refused               // it does not know the token, or does not admit it
	Behind                // it admits the token as far as it knows, and is in no quorum
	Waiting               // it knows the token, and has no certificate yet
	Untimely              // it has issued a certificate that is not valid by this host's clock
	Granted               // it has issued a certificate
)

// Answer is that of one master.
type Answer struct {
	Address   string
	State     State
	Authority string // the hash of the authority that it claims; empty if it showed none
	Reason    string // why it has not granted

	leader string // the address of the leader, as a master that is behind knows it
}

// Answers are those of all masters.
type Answers []Answer

// Count returns the number of answers in any of the states.
func (list Answers) Count(states ...State) (n int) {
	for _, a := range list {
		if slices.Contains(states, a.State) {
			n++
		}
	}
	return n
}

// String lists the reasons.
func (list Answers) String() string {
	var reasons []string
	for _, a := range list {
		if a.Reason != "" {
			reasons = append(reasons, a.Address+": "+a.Reason)
		}
	}
	return strings.Join(reasons, "; ")
}

// Survey makes a TLS handshake with all masters at once. It tells those without TLS from the others, which count as silent until they
// are asked.
func Survey(ctx context.Context, network wire.Network, addresses []string) Answers {
	list := make(Answers, len(addresses))
	var all sync.WaitGroup
	for i, addr := range addresses {
		all.Go(func() {
			authority, err := claimedAuthority(ctx, network, addr)
			list[i] = Answer{Address: addr, Authority: authority}
			if errors.As(err, new(tls.RecordHeaderError)) {
				list[i].State, list[i].Reason = Plain, "the master has no certificate"
			} else if err != nil {
				list[i].Reason = err.Error()
			}
		})
	}
	all.Wait()
	return list
}

// RequireToken reports whether the masters at some journal addresses admit another only with a token: some have certificates, and none of
// those runs a [Meeting].
func RequireToken(ctx context.Context, network wire.Network, journals []string) (required bool) {
	for _, a := range Survey(ctx, network, journals) {
		if a.Authority == "" {
			continue
		}
		conn, err := wire.Dial(wire.Pinned(network, a.Authority), a.Address)
		if err != nil {
			continue
		}
		ctx, cancel := context.WithTimeout(ctx, answerTimeout)
		_, err = clusterpb.NewMeetingClient(conn).Confirm(ctx, &clusterpb.MeetingRequest{})
		cancel()
		conn.Close()
		if status.Code(err) == codes.PermissionDenied {
			return false
		}
		required = required || status.Code(err) == codes.Unimplemented
	}
	return required
}

// claimedAuthority returns the hash of the last certificate that a server shows. It sends nothing but the handshake.
func claimedAuthority(ctx context.Context, network wire.Network, addr string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, answerTimeout)
	defer cancel()
	raw, err := network.Dial(ctx, addr)
	if err != nil {
		return "", err
	}
	defer raw.Close()
	conn := tls.Client(raw, &tls.Config{MinVersion: tls.VersionTLS13, InsecureSkipVerify: true})
	if err := conn.HandshakeContext(ctx); err != nil {
		return "", err
	}
	chain := conn.ConnectionState().PeerCertificates
	if last := chain[len(chain)-1]; last.IsCA {
		return pki.Hash(last), nil
	}
	return "", pki.ErrNoAuthority
}

// Host is a host that wants a certificate.
type Host struct {
	Network wire.Network // without TLS
	Masters []string     // the addresses to ask
	Token   pki.Token
	Name    string
	Role    pki.Role
}

// Ask makes a key and asks the masters to certify it, until one does. It also asks the leaders that they name. It returns the files of a folder, or nil and all the answers.
func (h Host) Ask(ctx context.Context) (pki.Files, Answers, error) {
	key, err := pki.NewKey()
	if err != nil {
		return nil, nil, err
	}
	answers := Survey(ctx, h.Network, h.Masters)
	for i := range answers {
		a := &answers[i]
		if a.Authority == "" {
			continue
		}
		files := h.askOne(ctx, a, key)
		if a.leader != "" && !slices.Contains(h.Masters, a.leader) {
			leader := Answer{Address: a.leader, Authority: a.Authority}
			if files = h.askOne(ctx, &leader, key); leader.State == Granted || leader.State == Refused {
				a.State, a.Reason = leader.State, leader.Reason
			}
		}
		if files != nil {
			files[pki.KeyFile], err = pki.EncodeKey(key)
			return files, answers, err
		}
	}
	return nil, answers, nil
}

// askOne completes the answer of a master that has TLS.
func (h Host) askOne(ctx context.Context, a *Answer, key crypto.Signer) pki.Files {
	if !h.Token.IsCluster() && h.Token.Authority != a.Authority {
		a.State, a.Reason = Refused, "the server is not a master with the token's authority"
		return nil
	}
	public, err := x509.MarshalPKIXPublicKey(key.Public())
	if err != nil {
		a.Reason = err.Error()
		return nil
	}
	request := h.Token.Request(a.Authority, h.Name, h.Role, public)
	reply, err := h.call(ctx, a, request)
	switch leader, behind := wire.LeaderHint(err); {
	case behind:
		a.State, a.Reason, a.leader = Behind, "it is in no quorum, so it may not know what is revoked", leader
	case status.Code(err) == codes.PermissionDenied:
		a.State, a.Reason = Refused, wire.Reason(err)
	case err != nil:
		a.Reason = wire.Reason(err)
	case !h.Token.Confirms(a.Authority, request, reply.GetProof()):
		a.State, a.Reason = Refused, "the server does not know the token, so it is not a master of this cluster"
	case len(reply.GetFiles()) == 0:
		a.State, a.Reason = Waiting, "it waits for its certificate, too"
	default:
		if err := checkTimely(reply.GetFiles(), time.Now()); err != nil {
			a.State, a.Reason = Untimely, err.Error()
			return nil
		}
		a.State = Granted
		return reply.GetFiles()
	}
	return nil
}

func (h Host) call(ctx context.Context, a *Answer, r pki.Request) (*clusterpb.CertificateFiles, error) {
	conn, err := wire.Dial(wire.Pinned(h.Network, a.Authority), a.Address)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	ctx, cancel := context.WithTimeout(ctx, answerTimeout)
	defer cancel()
	return clusterpb.NewCertificatesClient(conn).Join(ctx,
		&clusterpb.JoinWithTokenRequest{Token: r.Token, Host: r.Host, Role: string(r.Role), PublicKey: r.PublicKey, Proof: r.Proof})
}

// Grant is a master's answer to a host's request. It also returns the name in the certificate.
func Grant(c *pki.Credentials, req *clusterpb.JoinWithTokenRequest) (*clusterpb.CertificateFiles, pki.Name, error) {
	name, files, proof, err := c.Answer(pki.Request{
		Token: req.GetToken(), Host: req.GetHost(), Role: pki.Role(req.GetRole()), PublicKey: req.GetPublicKey(), Proof: req.GetProof(),
	}, time.Now())
	switch {
	case errors.Is(err, pki.ErrNoAuthority):
		return nil, name, status.Error(codes.FailedPrecondition, "this master issues no certificates: "+err.Error())
	case err != nil:
		return nil, name, status.Error(codes.PermissionDenied, err.Error())
	}
	return &clusterpb.CertificateFiles{Files: files, Proof: proof}, name, nil
}

package daemon

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"goosefs/internal/pki"
	"goosefs/internal/retry"
	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"

	"golang.org/x/sys/unix"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// How often a process asks what is revoked, and looks at its certificate. Mounts are many, and serve nobody over the network.
const (
	serversEvery = 10 * time.Second
	clientsEvery = time.Minute
	warnEvery    = time.Hour
)

// KeepCertificate renews the certificate of a process and follows what is revoked, until ctx ends. Without TLS it returns at once.
func KeepCertificate(ctx context.Context, network wire.Network, addresses []string, log *slog.Logger) {
	n, ok := network.(*wire.TLS)
	if !ok || !awaitFolder(ctx, n) {
		return
	}
	var warned time.Time
	witness := NewWitness(n, addresses, log)
	for {
		if err := RenewCertificate(ctx, n, addresses); err != nil && ctx.Err() == nil && time.Since(warned) > warnEvery {
			log.Warn("cannot renew the certificate; the process tries again", "folder", n.Folder.Dir(), "err", err)
			warned = time.Now()
		}
		wait := clientsEvery
		if n.Folder.Load().Name.Role.Includes(pki.Worker) {
			wait = serversEvery
		}
		if err := witness.Learn(ctx); err != nil {
			log.Debug("cannot ask which certificates are revoked", "err", err)
			wait = serversEvery
		}
		if !retry.Sleep(ctx, wait) {
			return
		}
	}
}

// strict is n without plain text: what is stored for good must come from a master.
func strict(n *wire.TLS) *wire.TLS { return wire.NewTLS(n.Network, n.Folder, wire.Required, nil) }

// RenewCertificate renews the certificate of a network if that is due. A folder that cannot be written is left to who fills it, such as cert-manager.
func RenewCertificate(ctx context.Context, network wire.Network, addresses []string) (err error) {
	n, ok := network.(*wire.TLS)
	if !ok {
		return nil
	}
	has := n.Folder.Load()
	if has.Own == nil || !pki.Due(has.Own.Leaf, time.Now()) || unix.Access(n.Folder.Dir(), unix.W_OK) != nil {
		return nil
	}
	var renewed *x509.Certificate
	if has.Authority != nil && time.Now().After(has.Own.Leaf.NotAfter) { // so a master that was off for too long comes back, and then renews
		renewed, err = has.Extend(has.Own.Leaf, time.Now())
	} else {
		renewed, err = AskRenewal(ctx, Issuers{Network: strict(n), Addresses: addresses})
	}
	if err != nil {
		return err
	}
	files, err := pki.Read(n.Folder.Dir())
	if err != nil {
		return err
	}
	text := pki.EncodeCertificates(renewed)
	files[pki.CertificateFile] = text
	if _, err = files.Parse(); err == nil { // the key is still the one that it is for
		_, err = has.Verify([]*x509.Certificate{renewed}, x509.ExtKeyUsageClientAuth, time.Now())
	}
	if err != nil {
		return fmt.Errorf("the new certificate does not fit the folder: %w", err)
	}
	return pki.Files{pki.CertificateFile: text}.Write(n.Folder.Dir())
}

// AskRenewal asks the masters for a new certificate in place of the one that the caller shows.
func AskRenewal(ctx context.Context, m Issuers) (renewed *x509.Certificate, err error) {
	err = m.Ask(ctx, func(ctx context.Context, c clusterpb.CertificatesClient) error {
		reply, err := c.Renew(ctx, &clusterpb.RenewCertificateRequest{})
		if err != nil {
			return err
		}
		list, err := pki.ParseCertificates(reply.GetFiles()[pki.CertificateFile])
		if err == nil {
			renewed = list[0]
		}
		return err
	})
	return renewed, err
}

// Issuers are the masters as the issuers of certificates.
// They are asked on a new connection each time, which shows the certificate that is in the folder now.
type Issuers struct {
	Network   wire.Network
	Addresses []string
}

const (
	IssuerTimeout = 3 * time.Second
	maxAsked      = 32 // addresses in one round, whatever the masters say
)

// ErrNoIssuer says that asking again may help.
var ErrNoIssuer = errors.New("no master answers")

// Ask tries the masters in turn, from any one on, until one does what is asked or refuses it for all. The leader that one names is next,
// also if it is not in the list.
func (m Issuers) Ask(ctx context.Context, call func(context.Context, clusterpb.CertificatesClient) error) error {
	var reasons []string
	first, asked := rand.IntN(max(1, len(m.Addresses))), map[string]bool{"": true}
	for next := slices.Concat(m.Addresses[first:], m.Addresses[:first]); len(next) > 0 && len(asked) <= maxAsked; {
		addr := next[0]
		if next = next[1:]; asked[addr] {
			continue
		}
		asked[addr] = true
		err := m.askOne(ctx, addr, call)
		if err == nil {
			return nil
		}
		if leader, standby := wire.LeaderHint(err); standby {
			next = slices.Insert(next, 0, leader)
		} else if !wire.Unreached(err) {
			switch status.Code(err) {
			case codes.DeadlineExceeded, codes.Unimplemented, codes.FailedPrecondition: // silent, no master, founding, or without TLS or the key
			default:
				return errors.New(wire.Reason(err))
			}
		}
		reasons = append(reasons, addr+": "+wire.Reason(err))
	}
	return fmt.Errorf("%w: %s", ErrNoIssuer, strings.Join(reasons, "; "))
}

func (m Issuers) askOne(ctx context.Context, addr string, call func(context.Context, clusterpb.CertificatesClient) error) error {
	conn, err := wire.Dial(wire.ToMasters(m.Network), addr)
	if err != nil {
		return err
	}
	defer conn.Close()
	ctx, cancel := context.WithTimeout(ctx, IssuerTimeout)
	defer cancel()
	return call(ctx, clusterpb.NewCertificatesClient(conn))
}

// Insist asks for as long as an election may take.
func (m Issuers) Insist(ctx context.Context, call func(context.Context, clusterpb.CertificatesClient) error) error {
	for end := time.Now().Add(IssuerTimeout); ; {
		if err := m.Ask(ctx, call); !errors.Is(err, ErrNoIssuer) || time.Now().After(end) || !retry.Sleep(ctx, IssuerTimeout/10) {
			return err
		}
	}
}

// Witness follows what the masters revoke, and keeps their signed statement of it. Masters that know less than that have started from a
// backup or lost their journal, and get the statement back.
type Witness struct {
	network   *wire.TLS
	addresses []string
	log       *slog.Logger
	kept      []byte // the statement; nil: none
}

// NewWitness returns a witness that begins with the statement in the network's folder.
func NewWitness(n *wire.TLS, addresses []string, log *slog.Logger) *Witness {
	w := &Witness{network: n, addresses: addresses, log: log}
	if n.Folder.Dir() != "" {
		files, _ := pki.Read(n.Folder.Dir()) // the folder logs why it cannot be read
		w.kept = files[pki.StatementFile]
	}
	return w
}

// Learn puts into force what the masters have revoked.
func (w *Witness) Learn(ctx context.Context) error {
	var revoked pki.Revoked
	defer func() { w.network.Revoke(revoked) }() // with none, too: another process may have written some to the folder
	if w.network.Folder.Load().Own == nil {
		return nil
	}
	return Issuers{Network: strict(w.network), Addresses: w.addresses}.Ask(ctx, func(ctx context.Context, c clusterpb.CertificatesClient) error {
		reply, err := c.ListRevoked(ctx, &clusterpb.ListRevokedRequest{})
		if err != nil {
			return err
		}
		if revoked, err = pki.ParseRevoked(reply.GetList()); err != nil {
			return err
		}
		return w.compare(ctx, c, reply.GetStatement())
	})
}

// compare keeps a master's statement if it has more than the one before, and returns that one if it has less.
func (w *Witness) compare(ctx context.Context, c clusterpb.CertificatesClient, signed []byte) error {
	own := w.network.Folder.Load()
	told, err := own.ReadStatement(signed)
	if err != nil {
		return nil // a statement that this host cannot verify is not kept
	}
	known, _ := own.ReadStatement(w.kept) // one of a former authority or of a revoked master counts as none
	if told.Includes(known) {
		if !known.Includes(told) {
			w.keep(signed)
		}
		return nil
	}
	switch reply, err := c.ListRevoked(ctx, &clusterpb.ListRevokedRequest{Statement: w.kept}); {
	case status.Code(err) == codes.InvalidArgument:
		w.log.Warn("the masters refuse the revocations that this host knows", "err", wire.Reason(err))
		w.keep(signed)
	case err != nil:
		return err
	default:
		w.keep(reply.GetStatement())
	}
	return nil
}

func (w *Witness) keep(signed []byte) {
	w.kept = signed
	dir := w.network.Folder.Dir()
	if dir == "" {
		return
	}
	if err := (pki.Files{pki.StatementFile: signed}).Write(dir); err != nil {
		w.log.Debug("the statement of revocations is kept in memory only", "err", err)
	}
}

package certs

import (
	"context"
	"crypto/x509"
	"fmt"
	"log/slog"
	"time"

	"goosefs/internal/pki"
	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"

	"golang.org/x/sys/unix"
)

// How often a process asks what is revoked, and looks at its certificate. Mounts are many, and serve nobody over the network.
const (
	serversEvery = 10 * time.Second
	clientsEvery = time.Minute
	warnEvery    = time.Hour
)

// Keep renews the certificate of a process and follows what is revoked, until ctx ends. Without TLS it returns at once.
func Keep(ctx context.Context, network wire.Network, addresses []string, log *slog.Logger) {
	n, ok := network.(*wire.TLS)
	if !ok || !awaitFolder(ctx, n) {
		return
	}
	var warned time.Time
	witness := newWitness(n, addresses, log)
	for {
		if err := Renew(ctx, n, addresses); err != nil && ctx.Err() == nil && time.Since(warned) > warnEvery {
			log.Warn("cannot renew the certificate; the process tries again", "folder", n.Folder.Dir(), "err", err)
			warned = time.Now()
		}
		wait := clientsEvery
		if n.Folder.Load().Name.Role.Includes(pki.Worker) {
			wait = serversEvery
		}
		if err := witness.learn(ctx); err != nil {
			log.Debug("cannot ask which certificates are revoked", "err", err)
			wait = serversEvery
		}
		if !pause(ctx, wait) {
			return
		}
	}
}

// strict is n without plain text: what is stored for good must come from a master.
func strict(n *wire.TLS) *wire.TLS { return wire.NewTLS(n.Network, n.Folder, wire.Required, nil) }

// Renew renews the certificate of a network if that is due. A folder that cannot be written is left to who fills it, such as cert-manager.
func Renew(ctx context.Context, network wire.Network, addresses []string) (err error) {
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
		renewed, err = askRenewal(ctx, masters{network: strict(n), addresses: addresses})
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

func askRenewal(ctx context.Context, m masters) (renewed *x509.Certificate, err error) {
	err = m.ask(ctx, func(ctx context.Context, c clusterpb.CertificatesClient) error {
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

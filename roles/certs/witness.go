package certs

import (
	"context"
	"log/slog"

	"goosefs/internal/pki"
	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// witness follows what the masters revoke, and keeps their signed statement of it. Masters that know less than that have started from a
// backup or lost their journal, and get the statement back.
type witness struct {
	network   *wire.TLS
	addresses []string
	log       *slog.Logger
	kept      []byte // the statement; nil: none
}

func newWitness(n *wire.TLS, addresses []string, log *slog.Logger) *witness {
	w := &witness{network: n, addresses: addresses, log: log}
	if n.Folder.Dir() != "" {
		files, _ := pki.Read(n.Folder.Dir()) // the folder logs why it cannot be read
		w.kept = files[pki.StatementFile]
	}
	return w
}

// learn puts into force what the masters have revoked.
func (w *witness) learn(ctx context.Context) error {
	var revoked pki.Revoked
	defer func() { w.network.Revoke(revoked) }() // with none, too: another process may have written some to the folder
	if w.network.Folder.Load().Own == nil {
		return nil
	}
	return masters{network: strict(w.network), addresses: w.addresses}.ask(ctx, func(ctx context.Context, c clusterpb.CertificatesClient) error {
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
func (w *witness) compare(ctx context.Context, c clusterpb.CertificatesClient, signed []byte) error {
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

func (w *witness) keep(signed []byte) {
	w.kept = signed
	dir := w.network.Folder.Dir()
	if dir == "" {
		return
	}
	if err := (pki.Files{pki.StatementFile: signed}).Write(dir); err != nil {
		w.log.Debug("the statement of revocations is kept in memory only", "err", err)
	}
}

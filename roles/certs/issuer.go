package certs

import (
	"context"
	"errors"
	"fmt"

	"goosefs/internal/pki"
	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"
	"goosefs/internal/wire/enroll"
)

// authority opens the folder of a host that has the authority's key.
func authority(cfg setup) (*pki.Folder, error) {
	folder, err := pki.Open(cfg.String(folderProperty), nil)
	if err == nil && folder.Load().Authority == nil {
		err = fmt.Errorf("%s: %w: run this as root on a master", folder.Dir(), pki.ErrNoAuthority)
	}
	return folder, err
}

// mastersOf are the masters as a command with the certificate of a folder reaches them.
func mastersOf(cfg setup, folder *pki.Folder) masters {
	return masters{wire.NewTLS(cfg.network, folder, wire.Required, nil), cfg.MasterAddresses()}
}

// errNotCurrent says that a host may not know all that its cluster has revoked.
var errNotCurrent = errors.New("this host cannot learn what the cluster has revoked, so it issues nothing: see goosefs fsadmin doctor masters")

// issuer returns this host's credentials in order to issue something, with the revocations of a current master. A cluster that has
// never had a quorum has none.
func issuer(ctx context.Context, cfg setup) (*pki.Credentials, error) {
	folder, err := authority(cfg)
	if err != nil {
		return nil, err
	}
	if folder.Load().Own == nil { // an authority that is kept apart from the hosts
		return folder.Load(), nil
	}
	established := enroll.Established(cfg.String("goosefs.master.journal.folder"), folder.Load())
	learn := func(ctx context.Context, c clusterpb.CertificatesClient) error {
		reply, err := c.ListRevoked(ctx, &clusterpb.ListRevokedRequest{})
		if err != nil {
			_, behind := wire.LeaderHint(err)
			established = established || behind || wire.CertificateRefused(err)
			return err
		}
		revoked, err := pki.ParseRevoked(reply.GetList())
		folder.Revoke(revoked)
		return err
	}
	m := mastersOf(cfg, folder)
	if err = m.ask(ctx, learn); err == nil || !established {
		return folder.Load(), nil
	}
	if err := m.insist(ctx, learn); err != nil {
		return nil, fmt.Errorf("%w (%w)", errNotCurrent, err)
	}
	return folder.Load(), nil
}

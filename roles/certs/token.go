package certs

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"goosefs/internal/conf"
	"goosefs/internal/pki"
	"goosefs/internal/secrets"
	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"
	"goosefs/internal/wire/enroll"
	"goosefs/roles/daemon"

	"github.com/urfave/cli/v2"
)

// TokenCommand is `goosefs token`. load reads the configuration of a user's command.
func TokenCommand(load func(*cli.Context) (*conf.Conf, error)) *cli.Command {
	return tokenCommand(overTCP(load))
}

func tokenCommand(load func(*cli.Context) (setup, error)) *cli.Command {
	return &cli.Command{
		Name:      "token",
		Usage:     "print a token that admits hosts to a cluster",
		UsageText: "goosefs token [--valid DURATION [--admin] | --revoke]",
		Description: "Without flags it prints a new cluster token, which admits masters, workers and mounts once the masters have it. The flags are for\n" +
			"a running cluster, also one that began without a token: use them as root on a master. Copy the token to a host, and give it to\n" +
			"goosefs join, master, worker or fuse as --token-file. That process then encrypts all its traffic.\n\n" +
			"Examples:\n  goosefs token > token\n  sudo goosefs token --valid 1h > token\n  sudo goosefs token --revoke",
		Flags: []cli.Flag{
			&cli.StringFlag{Name: "valid", Usage: "print a token that admits workers and mounts, but no master, for this `DURATION`"},
			&cli.BoolFlag{Name: "admin", Usage: "with --valid: the token admits only hosts that mount, and lets them administer"},
			&cli.BoolFlag{Name: "revoke", Usage: "revoke the cluster token; hosts that have joined keep their certificates"},
		},
		Action: func(c *cli.Context) error {
			if c.Args().Present() || c.IsSet("valid") && c.Bool("revoke") || c.Bool("admin") && !c.IsSet("valid") {
				return cli.Exit("token: give no arguments, and no flag, --valid, --valid with --admin, or --revoke\nUsage: "+c.Command.UsageText, 2)
			}
			if err := runClusterToken(c, load); err != nil {
				return cli.Exit("token: "+err.Error(), 1)
			}
			return nil
		},
	}
}

func runClusterToken(c *cli.Context, load func(*cli.Context) (setup, error)) error {
	if !c.IsSet("valid") && !c.Bool("revoke") {
		return printSecret(c.App.Writer, pki.NewClusterToken())
	}
	cfg, err := load(c)
	if err != nil {
		return err
	}
	switch {
	case c.Bool("admin"):
		return printToken(c, cfg, pki.Name{Role: pki.Admin})
	case !c.Bool("revoke"):
		return printToken(c, cfg, pki.Name{Role: pki.Worker})
	}
	has, err := issuer(c.Context, cfg)
	if err != nil {
		return err
	}
	if _, revoked := has.Revoked[pki.ClusterTokenName()]; !revoked && !has.HasClusterToken() {
		return errors.New("this cluster has no cluster token")
	}
	if _, err = revoke(c.Context, cfg, pki.ClusterTokenName()); err == nil {
		fmt.Fprintln(c.App.Writer, "The cluster token is revoked. Hosts that have joined keep their certificates.")
	}
	return err
}

// printToken prints a token that this host's authority signs.
func printToken(c *cli.Context, cfg setup, name pki.Name) error {
	life, err := validFor(c)
	if err != nil {
		return err
	}
	has, err := issuer(c.Context, cfg)
	if err != nil {
		return err
	}
	token, err := has.NewToken(name, time.Now(), life)
	if err != nil {
		return err
	}
	return printSecret(c.App.Writer, token.Reveal())
}

func printSecret(w io.Writer, secret string) error {
	secrets.Protect(w)
	_, err := fmt.Fprintln(w, secret)
	return err
}

// authority opens the folder of a host that has the authority's key.
func authority(cfg setup) (*pki.Folder, error) {
	folder, err := pki.Open(cfg.String(daemon.TLSFolderProperty), nil)
	if err == nil && folder.Load().Authority == nil {
		err = fmt.Errorf("%s: %w: run this as root on a master", folder.Dir(), pki.ErrNoAuthority)
	}
	return folder, err
}

// mastersOf are the masters as a command with the certificate of a folder reaches them.
func mastersOf(cfg setup, folder *pki.Folder) daemon.Issuers {
	return daemon.Issuers{Network: wire.NewTLS(cfg.network, folder, wire.Required, nil), Addresses: cfg.MasterAddresses()}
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
	if err = m.Ask(ctx, learn); err == nil || !established {
		return folder.Load(), nil
	}
	if err := m.Insist(ctx, learn); err != nil {
		return nil, fmt.Errorf("%w (%w)", errNotCurrent, err)
	}
	return folder.Load(), nil
}

package certs

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"sync"
	"time"

	"goosefs/internal/conf"
	"goosefs/internal/pki"
	"goosefs/internal/secrets"
	"goosefs/internal/wire"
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

// Vouch hands a [pki.Voucher] to each user of this host who asks, until ctx ends. nameOf names the user that the kernel says is asking;
// empty: that one gets none. A process with a user's own certificate vouches for nobody.
func Vouch(ctx context.Context, network wire.Network, nameOf func(uid int) string, log *slog.Logger) {
	n, ok := network.(*wire.TLS)
	if !ok || !n.Folder.Load().Name.Vouches() {
		return
	}
	stop, err := daemon.Vouchers.Serve(func(uid int) []byte {
		user := nameOf(uid)
		if user == "" {
			return nil
		}
		text, err := n.Folder.Load().Vouch(user, time.Now())
		if err != nil {
			log.Warn("cannot vouch for a user", "user", user, "err", err)
		}
		return text
	})
	if err != nil {
		log.Warn("this process cannot vouch for the users of this host, so their commands may need sudo", "err", err)
		return
	}
	context.AfterFunc(ctx, stop)
}

// UseVouchers has a client without a certificate show the voucher of its host. It takes one only from a process of a trusted user.
func UseVouchers(network wire.Network, trusted func(uid int) bool) {
	if n, ok := network.(*wire.TLS); ok {
		n.Voucher = (&voucher{folder: n.Folder, trusted: trusted}).get
	}
}

// voucherKept is how long a voucher is used before the host is asked again. It is valid for much longer.
const voucherKept = 5 * time.Minute

// voucher is that of the user of this process.
type voucher struct {
	folder  *pki.Folder
	trusted func(uid int) bool

	mu struct {
		sync.Mutex
		held *tls.Certificate
		got  time.Time
	}
}

// get returns nil if no process vouches. While the host's processes restart, the last voucher serves.
func (v *voucher) get() *tls.Certificate {
	v.mu.Lock()
	defer v.mu.Unlock()
	now := time.Now().Round(0) // by the wall clock, which goes on while the host is suspended
	if v.mu.held != nil && now.After(v.mu.held.Leaf.NotAfter) {
		v.mu.held = nil
	}
	if v.mu.held != nil && now.Sub(v.mu.got).Abs() < voucherKept {
		return v.mu.held
	}
	own := v.folder.Load()
	for text := range daemon.Vouchers.Ask(v.trusted) { // several clusters may run here
		if given, err := own.ParseVoucher(text, now); err == nil {
			v.mu.held, v.mu.got = given, now
			break
		}
	}
	return v.mu.held
}

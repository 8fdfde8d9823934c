// Package certs is goosefs tls and goosefs token, by which people make, hand out and revoke certificates. What certificates are is in
// package pki, and how a process uses and renews its own is in package daemon.
package certs

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"goosefs/internal/conf"
	"goosefs/internal/pki"
	"goosefs/internal/retry"
	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"
	"goosefs/internal/wire/enroll"
	"goosefs/roles/daemon"

	"github.com/urfave/cli/v2"
)

// setup is what a command runs with.
type setup struct {
	*conf.Conf
	network wire.Network // without TLS
}

func overTCP(load func(*cli.Context) (*conf.Conf, error)) func(*cli.Context) (setup, error) {
	return func(c *cli.Context) (setup, error) {
		cfg, err := load(c)
		if err != nil {
			return setup{}, err
		}
		return setup{cfg, wire.TCP{Hosts: cfg.HostTable()}}, nil
	}
}

// Command is `goosefs tls`. load reads the configuration of a user's command.
func Command(load func(*cli.Context) (*conf.Conf, error)) *cli.Command {
	return tlsCommand(overTCP(load))
}

func tlsCommand(load func(*cli.Context) (setup, error)) *cli.Command {
	// action runs a command with least to most arguments.
	action := func(least, most int, run func(*cli.Context, setup) error) cli.ActionFunc {
		return func(c *cli.Context) error {
			if c.NArg() < least || c.NArg() > most {
				return cli.Exit(fmt.Sprintf("tls %s: wrong number of arguments\nUsage: %s", c.Command.Name, c.Command.UsageText), 2)
			}
			cfg, err := load(c)
			if err == nil {
				err = run(c, cfg)
			}
			if err != nil {
				return cli.Exit("tls "+c.Command.Name+": "+err.Error(), 1)
			}
			return nil
		}
	}
	name := &cli.StringFlag{Name: "name", Usage: "the name in this host's certificate; by default that of the host"}
	role := &cli.StringFlag{Name: "role", Value: string(pki.Client), Usage: "client, mount, admin, worker or master"}
	return &cli.Command{
		Name:      "tls",
		Usage:     "create, hand out and revoke the certificates of a cluster",
		UsageText: "goosefs tls init|token|join|issue|revoke|status [options]",
		Description: "A host keeps its certificates in " + daemon.TLSFolderProperty + ". Masters get theirs by themselves, and other hosts with a token:\n" +
			"see goosefs token. init, join and issue do that by hand.\n\nExample:\n  goosefs tls status",
		Subcommands: []*cli.Command{{
			Name: "init", Usage: "create the authority of a cluster, and a master's certificate for this host", UsageText: "goosefs tls init [--name NAME]",
			Description: "Run it once, on one master, before the cluster first starts. The other hosts join.\n\nExamples:\n  sudo goosefs tls init",
			Flags:       []cli.Flag{name}, Action: action(0, 0, runInit),
		}, {
			Name: "token", Usage: "print a token with which hosts get certificates", UsageText: "goosefs tls token [--valid DURATION] master|worker|mount|admin|client [USER]",
			Description: "Run it on a master. Any number of hosts can use the token until it expires. That of a client names its user.\n" +
				"A host that only mounts joins as mount, or as admin if it is to administer.\n\n" +
				"Examples:\n  sudo goosefs tls token worker\n  sudo goosefs tls token --valid 10min client alice",
			Flags: []cli.Flag{&cli.StringFlag{Name: "valid", Value: "1h", Usage: "how long the token can be used"}}, Action: action(1, 2, runToken),
		}, {
			Name: "join", Usage: "get a certificate for this host from the masters", UsageText: "goosefs tls join [--name NAME] [--replace] < TOKEN",
			Description: "The token comes on stdin, where other users cannot see it. The host's key does not leave it.\n\n" +
				"Examples:\n  ssh m1 sudo goosefs tls token worker | sudo goosefs tls join -Dgoosefs.master.hostname=m1",
			Flags: []cli.Flag{name, &cli.BoolFlag{Name: "replace", Usage: "replace the files of another authority, or a master's"}}, Action: action(0, 0, runJoin),
		}, {
			Name: "issue", Usage: "write a key and a certificate for a user to a new folder", UsageText: "goosefs tls issue [--role ROLE] [--valid DURATION] [--force] --out DIR USER",
			Description: "Run it on a master. The user sets GOOSEFS_TLS_FOLDER to a copy of the folder that she owns, and GOOSEFS_TLS_MODE=REQUIRED.\n\n" +
				"Examples:\n  sudo goosefs tls issue --out /home/alice/goosefs-tls alice\n  sudo goosefs tls issue --role master --out m2-tls m2",
			Flags: []cli.Flag{role, &cli.StringFlag{Name: "out", Usage: "the folder to write to"},
				&cli.BoolFlag{Name: "force", Usage: "issue without a quorum of the masters, which may have revoked more than this host knows"},
				&cli.StringFlag{Name: "valid", Value: "365d", Usage: "how long the certificate and each of its renewals is valid"}}, Action: action(1, 1, runIssue),
		}, {
			Name: "revoke", Usage: "revoke all certificates that a user or a host has now", UsageText: "goosefs tls revoke [--role ROLE] USER",
			Description: "Run it on a master. Masters close its connections at once, and workers within seconds. A certificate that is issued later is valid.\n\n" +
				"Examples:\n  sudo goosefs tls revoke alice\n  sudo goosefs tls revoke --role worker w3\n  sudo goosefs tls revoke --role mount c1",
			Flags: []cli.Flag{role}, Action: action(1, 1, runRevoke),
		}, {
			Name: "status", Usage: "print this host's certificate and what is revoked", UsageText: "goosefs tls status",
			Description: "The exit code is 1 if the certificate is not valid.\n\nExamples:\n  goosefs tls status", Action: action(0, 0, runStatus),
		}},
	}
}

func hostName(c *cli.Context) string {
	host, _ := os.Hostname()
	return cmp.Or(c.String("name"), host)
}

func validFor(c *cli.Context) (time.Duration, error) {
	d, err := conf.ParseDuration(c.String("valid"))
	if err != nil || d < time.Second {
		return 0, fmt.Errorf("--valid %q: want a duration such as 10min, 12h or 30d", c.String("valid"))
	}
	return d, nil
}

// writeNew writes files to a folder that has none of a cluster.
func writeNew(c *cli.Context, dir string, files pki.Files) error {
	for _, name := range []string{pki.AuthorityFile, pki.AuthorityKeyFile, pki.KeyFile} {
		if _, err := os.Lstat(filepath.Join(dir, name)); err == nil {
			return fmt.Errorf("%s has a %s already, which is left as it is: remove the folder, or choose another", dir, name)
		}
	}
	return write(c, dir, files)
}

func write(c *cli.Context, dir string, files pki.Files) error {
	has, err := files.Parse()
	if err == nil {
		err = files.Write(dir)
	}
	if err == nil {
		fmt.Fprintf(c.App.Writer, "%s has the certificate of %s, valid until %s.\n", dir, has.Name, has.Own.Leaf.NotAfter.Format(time.DateOnly))
	}
	return err
}

func runInit(c *cli.Context, cfg setup) error {
	a, err := pki.NewAuthority(time.Now())
	if err != nil {
		return err
	}
	files, err := a.Credentials().NewFiles(pki.Name{Role: pki.Master, User: hostName(c)}, time.Now(), pki.Life)
	if err != nil {
		return err
	}
	return writeNew(c, cfg.String(daemon.TLSFolderProperty), files)
}

func runIssue(c *cli.Context, cfg setup) error {
	if c.String("out") == "" {
		return errors.New("name a folder by --out")
	}
	life, err := validFor(c)
	if err != nil {
		return err
	}
	folder, err := authority(cfg)
	if err != nil {
		return err
	}
	has := folder.Load()
	if !c.Bool("force") {
		if has, err = issuer(c.Context, cfg); err != nil {
			return fmt.Errorf("%w. If masters need certificates to form a quorum again, add --force", err)
		}
	}
	files, err := has.NewFiles(pki.Name{Role: pki.Role(c.String("role")), User: c.Args().First()}, time.Now(), life)
	if err != nil {
		return err
	}
	return writeNew(c, c.String("out"), files)
}

func runToken(c *cli.Context, cfg setup) error {
	name := pki.Name{Role: pki.Role(c.Args().First()), User: c.Args().Get(1)}
	if name == (pki.Name{Role: pki.Client}) {
		return errors.New("the token of a client names its user: goosefs tls token client USER")
	}
	return printToken(c, cfg, name)
}

func runJoin(c *cli.Context, cfg setup) error {
	text, err := io.ReadAll(io.LimitReader(c.App.Reader, 4<<10))
	if err != nil {
		return err
	}
	token, err := pki.ParseToken(string(text))
	if err != nil {
		return err
	}
	dir := cfg.String(daemon.TLSFolderProperty)
	if err := checkReplaceable(dir, token); err != nil && !c.Bool("replace") {
		return fmt.Errorf("%w; --replace replaces it", err)
	}
	files, err := Join(c.Context, cfg.network, cfg.MasterAddresses(), token, hostName(c))
	if errors.Is(err, daemon.ErrNoIssuer) && token.Name.Role == pki.Master {
		return fmt.Errorf("%w. A new cluster answers only when most of its masters run: give those a folder of goosefs tls issue --role master", err)
	}
	if err != nil {
		return err
	}
	if err := write(c, dir, files); err != nil || files[pki.AuthorityKeyFile] != nil {
		return err
	}
	if err := os.Remove(filepath.Join(dir, pki.AuthorityKeyFile)); !errors.Is(err, fs.ErrNotExist) { // of a former master
		return err
	}
	return nil
}

// checkReplaceable allows a host to join again, as after its certificate has expired. It must lose nothing by that.
func checkReplaceable(dir string, token pki.Token) error {
	files, err := pki.Read(dir)
	if err != nil || len(files) == 0 {
		return err
	}
	has, err := files.Parse()
	if err != nil {
		return fmt.Errorf("%s: %w", dir, err)
	}
	if has.Authority != nil && (token.Name.Role != pki.Master || pki.Hash(has.Authority.Certificate) != token.Authority) {
		return fmt.Errorf("%s has the key of an authority", dir)
	}
	for _, a := range has.Authorities {
		if pki.Hash(a) == token.Authority {
			return nil
		}
	}
	return fmt.Errorf("%s has the certificate of another cluster", dir)
}

// Join makes a key and has the masters certify it. It returns the files of a folder.
func Join(ctx context.Context, network wire.Network, addresses []string, token pki.Token, host string) (files pki.Files, err error) {
	h := enroll.Host{Network: network, Masters: addresses, Token: token, Name: host}
	for end := time.Now().Add(daemon.IssuerTimeout); ; {
		files, answers, err := h.Ask(ctx)
		switch {
		case files != nil || err != nil:
			return files, err
		case answers.Count(enroll.Refused) > 0:
			return nil, errors.New(answers.String())
		case time.Now().After(end) || !retry.Sleep(ctx, daemon.IssuerTimeout/10):
			return nil, fmt.Errorf("%w: %s", daemon.ErrNoIssuer, answers)
		}
	}
}

func runRevoke(c *cli.Context, cfg setup) error {
	name := pki.Name{Role: pki.Role(c.String("role")), User: c.Args().First()}
	if err := name.Check(); err != nil {
		return err
	}
	connected, err := revoke(c.Context, cfg, name)
	if err == nil {
		fmt.Fprintf(c.App.Writer, "The certificates of %s are revoked.\n%s", name, doubts(name, connected))
	}
	return err
}

// revoke has the leader revoke a name. It returns the roles with which its user was connected.
func revoke(ctx context.Context, cfg setup, name pki.Name) (connected []string, err error) {
	folder, err := pki.Open(cfg.String(daemon.TLSFolderProperty), nil)
	if err != nil {
		return nil, err
	}
	err = mastersOf(cfg, folder).Insist(ctx, func(ctx context.Context, certificates clusterpb.CertificatesClient) error {
		role, user := name.Stored()
		reply, err := certificates.Revoke(ctx, &clusterpb.RevokeCertificatesRequest{Role: role, User: user})
		if err != nil {
			return err
		}
		revoked, err := pki.ParseRevoked(reply.GetList())
		if err == nil {
			folder.Revoke(revoked) // what is issued here next must come after it
			connected = reply.GetConnected()
		}
		return err
	})
	return connected, err
}

// doubts are about a name that was revoked, given the roles with which its user was connected. Nobody has a list of what was issued.
func doubts(name pki.Name, connected []string) (text string) {
	if !slices.Contains(connected, string(name.Role)) {
		text = fmt.Sprintf("Nobody was connected to the leader as %s, so check the name.\n", name)
	}
	for _, role := range connected {
		if role != string(name.Role) {
			text += fmt.Sprintf("%s/%s is connected, and stays valid: revoke it with --role %[1]s.\n", role, name.User)
		}
	}
	return text
}

func runStatus(c *cli.Context, cfg setup) error {
	w := c.App.Writer
	fmt.Fprintf(w, "Mode:        %s\nFolder:      %s\n", cfg.String(daemon.TLSModeProperty), cfg.String(daemon.TLSFolderProperty))
	folder, err := pki.Open(cfg.String(daemon.TLSFolderProperty), nil)
	if err != nil {
		return err
	}
	has := folder.Load()
	for _, a := range has.Authorities {
		fmt.Fprintf(w, "Authority:   %s, until %s\n", a.Subject.CommonName, a.NotAfter.Format(time.DateOnly))
	}
	for _, line := range has.Revoked.Lines() {
		fmt.Fprintf(w, "Revoked:     %s\n", line)
	}
	if has.Own == nil {
		return daemon.NoKey(folder.Dir())
	}
	fmt.Fprintf(w, "Certificate: %s, until %s\n", has.Name, has.Own.Leaf.NotAfter.Format(time.DateOnly))
	return has.Check(time.Now())
}

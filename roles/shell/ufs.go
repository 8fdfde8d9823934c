package shell

import (
	"context"

	"goosefs/internal/client"
	"goosefs/internal/secrets"

	"github.com/urfave/cli/v2"
)

func ufsVerb() verb {
	return verb{
		name: "ufs", args: "--mode noAccess|readOnly|readWrite <ufsPath>",
		summary: "let an under file system be written, only be read, or not be used at all, through all mounts of it",
		about: "noAccess is for maintenance: masters and workers ask the under file system for nothing. What is cached stays readable. " +
			"The mode holds until it is set again, also for another leader.",
		examples: []string{"goosefs fsadmin ufs --mode noAccess cosn://example-1250000000/"},
		flags: func() []cli.Flag {
			return []cli.Flag{&cli.StringFlag{Name: "mode", Usage: "noAccess, readOnly or readWrite"}}
		},
		min: 1, max: 1,
		run: func(ctx context.Context, s *session) error {
			modes := map[string]client.UFSMode{"noAccess": client.UFSNoAccess, "readOnly": client.UFSReadOnly, "readWrite": client.UFSReadWrite}
			if s.flags.String("mode") == "" {
				return usagef("--mode is missing")
			}
			mode, err := choose(s, "mode", modes)
			if err != nil {
				return err
			}
			c, err := s.cluster()
			if err != nil {
				return err
			}
			if err := c.SetUFSMode(ctx, s.arg(0), mode); err != nil {
				return err
			}
			return s.printf("Ufs mode updated: %s is %s\n", s.name(secrets.MaskURI(s.arg(0))), s.flags.String("mode"))
		},
	}
}

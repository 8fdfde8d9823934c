package systemd

import (
	"errors"

	"goosefs/internal/conf"
	"goosefs/roles/systemd/units"

	"github.com/urfave/cli/v2"
)

func foldersCommand(load func(*cli.Context, conf.Role) (*conf.Conf, error)) *cli.Command {
	return &cli.Command{
		Name:      "folders",
		Usage:     "make the folders that the properties of a master or worker name, for the user that runs it",
		UsageText: "goosefs systemd folders [--user NAME] master|worker",
		Description: "Units run it as root before the process. The user also gets what goosefs has written there as root.\n" +
			"Folders that hold only other files are left alone.\n\nExamples:\n  goosefs systemd folders worker",
		Flags: []cli.Flag{&cli.StringFlag{Name: "user", Value: "goosefs", Usage: "the owner of the folders"}},
		Action: func(c *cli.Context) error {
			role := conf.Role(c.Args().First())
			if c.NArg() != 1 || role != conf.RoleMaster && role != conf.RoleWorker {
				return cli.Exit("systemd folders: write master or worker", 2)
			}
			cfg, err := load(c, role)
			if err == nil {
				err = makeFolders(cfg, role, c.String("user"))
			}
			if err != nil {
				return cli.Exit("error: "+err.Error(), 1)
			}
			return nil
		},
	}
}

func makeFolders(c *conf.Conf, role conf.Role, name string) error {
	owner, err := units.LookupOwner(name)
	if err != nil {
		return err
	}
	folders, err := units.Folders(c, role)
	for _, f := range folders {
		err = errors.Join(err, f.Prepare(owner, false))
	}
	return err
}

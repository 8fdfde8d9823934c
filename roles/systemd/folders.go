package systemd

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/user"
	"path/filepath"
	"strconv"
	"syscall"

	"goosefs/conf"

	"github.com/urfave/cli/v2"
)

func foldersCommand(load func(*cli.Context, conf.Role) (*conf.Conf, error)) *cli.Command {
	return &cli.Command{
		Name:      "folders",
		Usage:     "make the folders that the properties of a master or worker name, for the user that runs it",
		UsageText: "goosefs systemd folders [--user NAME] master|worker",
		Description: "Units run it as root before the process. Folders that hold something, and those that the user can make himself, are\n" +
			"left alone.\n\nExamples:\n  goosefs systemd folders worker",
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

// foldersOf are the folders that a process writes to.
func foldersOf(c *conf.Conf, role conf.Role) ([]string, error) {
	if role == conf.RoleMaster {
		return []string{c.String("goosefs.master.journal.folder"), c.String("goosefs.master.metastore.dir")}, nil
	}
	folders := []string{c.String("goosefs.worker.data.folder"), c.String("goosefs.worker.spool.folder")}
	tiers, err := c.Tiers()
	for _, t := range tiers {
		for _, d := range t.Dirs {
			folders = append(folders, d.Path)
		}
	}
	return folders, err
}

func makeFolders(c *conf.Conf, role conf.Role, name string) error {
	owner, err := user.Lookup(name)
	if err != nil {
		return err
	}
	uid, err := strconv.Atoi(owner.Uid)
	if err != nil {
		return err
	}
	gid, err := strconv.Atoi(owner.Gid)
	if err != nil {
		return err
	}
	folders, err := foldersOf(c, role)
	for _, f := range folders {
		err = errors.Join(err, makeFolder(f, uid, gid))
	}
	return err
}

// makeFolder makes a folder for a user, or gives him one that is empty. It stays out of what belongs to him: there he can make
// folders himself, and could lead root astray.
func makeFolder(path string, uid, gid int) error {
	if !filepath.IsAbs(path) {
		return nil
	}
	for above := filepath.Clean(path); ; above = filepath.Dir(above) {
		info, err := os.Lstat(above)
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil {
			return err
		}
		if stat, ok := info.Sys().(*syscall.Stat_t); ok && int(stat.Uid) == uid && uid != 0 {
			return nil
		}
		break
	}
	if err := os.MkdirAll(path, 0o755); err != nil {
		return err
	}
	entries, err := os.ReadDir(path)
	if err != nil {
		return err
	}
	for _, e := range entries {
		if e.Name() != "lost+found" {
			return nil
		}
	}
	if err := os.Lchown(path, uid, gid); err != nil {
		return fmt.Errorf("give it to the user: %w", err)
	}
	return nil
}

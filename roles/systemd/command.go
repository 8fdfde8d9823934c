// Package systemd is goosefs systemd, which writes units, and for each host of a cluster a folder to install.
package systemd

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"goosefs/internal/conf"
	"goosefs/internal/host"
	"goosefs/internal/manifest"
	"goosefs/roles/daemon"
	"goosefs/roles/systemd/units"

	"github.com/urfave/cli/v2"
)

// Command is `goosefs systemd`.
func Command(e daemon.Env) *cli.Command {
	return &cli.Command{
		Name:        "systemd",
		Usage:       "run a cluster on several hosts by systemd",
		UsageText:   "goosefs systemd render|units|folders|guard [options]",
		Description: "Example:\n  goosefs systemd render -f dataset.yaml -f runtime.yaml --masters m1,m2,m3 --workers w1,w2,w3 --out cluster",
		Subcommands: []*cli.Command{renderCommand(), unitsCommand(), foldersCommand(e), guardCommand()},
	}
}

const programFlag = "program"

func programPath() cli.Flag {
	return &cli.StringFlag{Name: programFlag, Value: "/usr/bin/goosefs", Usage: "the path of goosefs on the hosts"}
}

func renderCommand() *cli.Command {
	return &cli.Command{
		Name:      "render",
		Usage:     "write units, properties and an install script for each host of a cluster",
		UsageText: "goosefs systemd render -f FILE... --masters HOST,... --workers HOST,... [--mounts HOST,...] [--mount DIR] [--tls MODE] --out DIR",
		Description: "The manifests are those of goosefs up. The flags say on which hosts the processes run; a host may have several.\n" +
			"DIR gets a folder for each host. Copy it there and run its install script as root, in any order of hosts. The cluster then\n" +
			"mounts the dataset. After a change, render and install again.\n" +
			"A new cluster gets an authority, in DIR/_authority, and a certificate for each host. Keep DIR, and keep it private.\n\n" +
			"Examples:\n" +
			"  goosefs systemd render -f dataset.yaml -f runtime.yaml --masters m1,m2,m3 --workers w1,w2,w3 --mounts h1 --out cluster\n" +
			"  scp -r cluster/m1 m1: && ssh m1 sudo m1/install",
		Flags: []cli.Flag{
			&cli.StringSliceFlag{Name: "file", Aliases: []string{"f"}, Usage: "a manifest, a folder of them, or - for stdin: a Dataset, a GooseFSRuntime, and Secrets"},
			&cli.StringFlag{Name: "secrets", Usage: "a folder with the secrets of the manifests' encryptOptions: SECRET/KEY, as Kubernetes mounts them"},
			&cli.StringFlag{Name: "masters", Usage: "the hosts of masters, separated by commas"},
			&cli.StringFlag{Name: "workers", Usage: "the hosts of workers"},
			&cli.StringFlag{Name: "mounts", Usage: "the hosts where the dataset is mounted for programs"},
			&cli.StringFlag{Name: "mount", Value: "/mnt/goosefs", Usage: "the mount point on those"},
			&cli.StringFlag{Name: "tls", Usage: "required; off if all hosts are masters; optional for a cluster of 0.7 on its way to TLS. By default as in the manifest, or as rendered to DIR before, or required"},
			programPath(),
			&cli.StringFlag{Name: "out", Usage: "the folder to write to"},
		},
		Action: func(c *cli.Context) error {
			if c.Args().Present() || c.String("out") == "" || len(c.StringSlice("file")) == 0 {
				return cli.Exit("systemd render: name manifests by -f and a folder by --out\nUsage: "+c.Command.UsageText, 2)
			}
			in, err := readCluster(c)
			if err != nil {
				return cli.Exit("error: "+err.Error(), 2)
			}
			files, err := in.render()
			if err != nil {
				return cli.Exit("error: "+err.Error(), 2)
			}
			certificates, err := in.certificates(c.String("out"), time.Now())
			var keys []file
			if err == nil {
				keys, err = in.keys(c.String("out"))
			}
			if err == nil {
				err = write(c.String("out"), slices.Concat(certificates, keys, files))
			}
			if err != nil {
				return cli.Exit("error: "+err.Error(), 1)
			}
			for _, host := range in.hosts() {
				fmt.Fprintln(c.App.Writer, filepath.Join(c.String("out"), host))
			}
			return nil
		},
	}
}

// readCluster reads the manifests and flags.
func readCluster(c *cli.Context) (in cluster, err error) {
	docs, warnings, err := manifest.ReadPaths(c.StringSlice("file"), c.App.Reader)
	if err != nil {
		return in, err
	}
	var more []manifest.Warning
	in.dataset, in.runtime, more, err = manifest.Bind(docs, c.String("secrets"))
	if err != nil {
		return in, err
	}
	for _, w := range append(warnings, more...) {
		fmt.Fprintln(c.App.ErrWriter, "warning:", w)
	}
	in.masters, in.workers, in.mounts = split(c.String("masters")), split(c.String("workers")), split(c.String("mounts"))
	in.mountPoint, in.program = c.String("mount"), c.String(programFlag)
	before, err := modeIn(c.String("out"))
	if err != nil {
		return in, err
	}
	in.tls = strings.ToUpper(cmp.Or(c.String("tls"), in.runtime.Properties[modeProperty], before))
	for _, n := range []struct {
		field, flag      string
		replicas, actual int
	}{{"spec.master.replicas", "--masters", in.runtime.Master.Replicas, len(in.masters)}, {"spec.replicas", "--workers", in.runtime.Replicas, len(in.workers)}} {
		if n.replicas != n.actual {
			fmt.Fprintf(c.App.ErrWriter, "warning: %s is %d, and %s names %d hosts: these count\n", n.field, n.replicas, n.flag, n.actual)
		}
	}
	return in, nil
}

func split(hosts string) []string {
	return slices.DeleteFunc(strings.Split(strings.ReplaceAll(hosts, " ", ""), ","), func(h string) bool { return h == "" })
}

// write writes the files of all hosts, and removes what an earlier call wrote for them and is not needed any more.
func write(out string, files []file) error {
	written := map[string]bool{}
	for _, f := range files {
		path := filepath.Join(out, f.host, f.name)
		written[path] = true
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			return err
		}
		if err := os.Remove(path); err != nil && !errors.Is(err, os.ErrNotExist) { // it may have had another mode
			return err
		}
		if err := os.WriteFile(path, f.text, os.FileMode(f.mode)); err != nil {
			return err
		}
	}
	for _, f := range files {
		for _, pattern := range []string{"*.service", "*.env", "dataset.yaml", keyFile, tlsFolder + "/*"} {
			old, err := host.FindIn(filepath.Join(out, f.host), pattern)
			if err != nil {
				return err
			}
			for _, path := range old {
				if !written[path] {
					if err := os.Remove(path); err != nil && !errors.Is(err, os.ErrNotExist) {
						return err
					}
				}
			}
		}
	}
	return nil
}

func unitsCommand() *cli.Command {
	return &cli.Command{
		Name:        "units",
		Usage:       "write units for any host, which read /etc/goosefs/goosefs-site.properties",
		UsageText:   "goosefs systemd units --out DIR",
		Description: "The packages of goosefs have them.\n\nExamples:\n  goosefs systemd units --out /etc/systemd/system",
		Flags: []cli.Flag{
			&cli.StringFlag{Name: programFlag, Usage: "the path of goosefs on the hosts; by default that of this program"},
			&cli.StringFlag{Name: "out", Usage: "the folder to write to"},
		},
		Action: func(c *cli.Context) error {
			if c.Args().Present() || c.String("out") == "" {
				return cli.Exit("systemd units: name a folder by --out", 2)
			}
			program, err := c.String(programFlag), error(nil)
			if program == "" {
				program, err = os.Executable()
			}
			if err = cmp.Or(err, os.MkdirAll(c.String("out"), 0o755)); err != nil {
				return cli.Exit("error: "+err.Error(), 1)
			}
			for _, name := range []string{units.Master, units.Worker, units.Proxy, units.Fuse, units.Guard, units.Dataset} {
				text, err := units.Text(name, units.Options{Program: program})
				if err == nil {
					err = os.WriteFile(filepath.Join(c.String("out"), name), []byte(text), 0o644)
				}
				if err != nil {
					return cli.Exit("error: "+err.Error(), 1)
				}
			}
			return nil
		},
	}
}

func foldersCommand(e daemon.Env) *cli.Command {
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
			cfg, err := e.Load(role, c.App.ErrWriter)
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

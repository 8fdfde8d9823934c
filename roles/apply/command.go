// Package apply makes the mount table of a running cluster into what a Dataset says, for goosefs apply and goosefs up.
package apply

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"goosefs/internal/client"
	"goosefs/internal/manifest"

	"github.com/urfave/cli/v2"
)

// Cluster is what is asked of the masters.
type Cluster interface {
	Mkdir(ctx context.Context, path string, o client.MkdirOptions) error
	Mounts(ctx context.Context) ([]client.MountPoint, error)
	Mount(ctx context.Context, path, ufs string, o client.MountOptions) error
	UpdateMount(ctx context.Context, path string, o client.MountOptions) error
	Unmount(ctx context.Context, path string) error
}

// Command is `goosefs apply`. open makes a client from the configuration.
func Command(open func(*cli.Context) (*client.FS, error)) *cli.Command {
	return &cli.Command{
		Name:      "apply",
		Usage:     "mount a dataset in the running cluster, as its manifest says",
		UsageText: "goosefs apply -f FILE... [--secrets DIR] [--record FILE]",
		Description: "It may be run again: what is mounted already stays, with the credentials of the manifest. A mount that the manifest\n" +
			"describes otherwise is made anew. With --record, mounts that an earlier manifest had and this one does not have are\n" +
			"removed; mounts made by hand stay.\n\n" +
			"Examples:\n" +
			"  goosefs apply -f dataset.yaml\n" +
			"  goosefs apply -f dataset.yaml --record /var/lib/goosefs/dataset.json",
		Flags: []cli.Flag{
			&cli.StringSliceFlag{Name: "file", Aliases: []string{"f"}, Usage: "a manifest, a folder of them, or - for stdin: a Dataset and Secrets"},
			&cli.StringFlag{Name: "secrets", Usage: "a folder with the secrets of the manifest's encryptOptions: SECRET/KEY, as Kubernetes mounts them"},
			&cli.StringFlag{Name: "record", Usage: "the file that remembers what was mounted"},
		},
		Action: func(c *cli.Context) error {
			if c.Args().Present() || len(c.StringSlice("file")) == 0 {
				return cli.Exit("apply: name a manifest by -f, e.g. goosefs apply -f dataset.yaml", 2)
			}
			mounts, err := read(c)
			if err != nil {
				return cli.Exit("error: "+err.Error(), 2)
			}
			f, err := open(c)
			if err == nil {
				say := func(format string, args ...any) { fmt.Fprintf(c.App.Writer, format+"\n", args...) }
				err = errors.Join(run(c.Context, f, mounts, c.String("record"), say), f.Close())
			}
			if err != nil {
				return cli.Exit("error: "+err.Error(), 1)
			}
			return nil
		},
	}
}

// read reads the mounts of the manifests.
func read(c *cli.Context) ([]manifest.Mount, error) {
	docs, warnings, err := manifest.ReadPaths(c.StringSlice("file"), c.App.Reader)
	for _, w := range warnings {
		fmt.Fprintln(c.App.ErrWriter, "warning:", w)
	}
	if err != nil {
		return nil, err
	}
	dataset, _, _, err := manifest.Bind(docs, c.String("secrets")) // it warns of a missing runtime, which is not needed
	return dataset.Mounts, err
}

// run makes the mounts. record, if any, is the file with those that an earlier run made.
func run(ctx context.Context, c Cluster, want []manifest.Mount, record string, say func(format string, args ...any)) error {
	ours, err := load(record)
	if err != nil {
		return err
	}
	have, err := c.Mounts(ctx)
	if err != nil {
		return err
	}
	wanted := Records(want)
	// Until all is done, both may be there.
	if err := save(record, Union(ours, wanted)); err != nil {
		return err
	}
	if err := Perform(ctx, c, Decide(have, want, ours), say); err != nil {
		return err
	}
	return save(record, wanted)
}

func load(record string) (ours []Record, err error) {
	if record == "" {
		return nil, nil
	}
	text, err := os.ReadFile(record)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err == nil && json.Unmarshal(text, &ours) != nil {
		err = fmt.Errorf("%s is not a record of mounts; remove it, or name another file by --record", record)
	}
	return ours, err
}

func save(record string, mounts []Record) error {
	if record == "" {
		return nil
	}
	text, err := json.MarshalIndent(mounts, "", "  ")
	if err != nil {
		return err
	}
	f, err := os.CreateTemp(filepath.Dir(record), filepath.Base(record)+".*")
	if err != nil {
		return err
	}
	_, err = f.Write(append(text, '\n'))
	if err = errors.Join(err, f.Close()); err == nil {
		err = os.Rename(f.Name(), record)
	}
	if err != nil {
		os.Remove(f.Name())
	}
	return err
}

// Loader starts loads.
type Loader interface {
	StartLoad(ctx context.Context, path string, o client.LoadOptions) (client.Job, error)
}

// CreateCommand is `goosefs create`. open makes a client from the configuration.
func CreateCommand(open func(*cli.Context) (*client.FS, error)) *cli.Command {
	return &cli.Command{
		Name:      "create",
		Usage:     "start the loads that DataLoad manifests describe",
		UsageText: "goosefs create -f FILE...",
		Description: "The masters do them as jobs: goosefs job ls lists them, and goosefs job stat shows how far one is.\n" +
			"goosefs apply mounts a Dataset, and goosefs up runs a whole cluster.\n\n" +
			"Examples:\n" +
			"  goosefs create -f dataload.yaml",
		Flags: []cli.Flag{
			&cli.StringSliceFlag{Name: "file", Aliases: []string{"f"}, Usage: "a manifest, a folder of them, or - for stdin: DataLoads"},
		},
		Action: func(c *cli.Context) error {
			if c.Args().Present() || len(c.StringSlice("file")) == 0 {
				return cli.Exit("create: name a manifest by -f, e.g. goosefs create -f dataload.yaml", 2)
			}
			docs, warnings, err := manifest.ReadPaths(c.StringSlice("file"), c.App.Reader)
			for _, w := range warnings {
				fmt.Fprintln(c.App.ErrWriter, "warning:", w)
			}
			loads, noLoad := LoadsOf(docs, nil)
			if err = errors.Join(err, noLoad); err == nil && len(loads) == 0 {
				err = errors.New("no DataLoad in the manifests; goosefs apply mounts a Dataset")
			}
			if err != nil {
				return cli.Exit("error: "+err.Error(), 2)
			}
			f, err := open(c)
			if err == nil {
				say := func(format string, args ...any) { fmt.Fprintf(c.App.Writer, format+"\n", args...) }
				err = errors.Join(StartLoads(c.Context, f, loads, say), f.Close())
			}
			if err != nil {
				return cli.Exit("error: "+err.Error(), 1)
			}
			return nil
		},
	}
}

// LoadsOf are the DataLoads among documents. All must be of the dataset, if that is given.
func LoadsOf(docs []manifest.Document, dataset *manifest.Dataset) (loads []manifest.DataLoad, err error) {
	for _, doc := range docs {
		l := doc.DataLoad
		if l == nil {
			continue
		}
		if dataset != nil && (l.Dataset != dataset.Name || l.DatasetNamespace != dataset.Namespace) {
			err = errors.Join(err, &manifest.Error{File: doc.File, Line: doc.Line, Field: "spec.dataset",
				Reason: fmt.Sprintf("DataLoad %s is of %s/%s; the Dataset is %s/%s", l.Name, l.DatasetNamespace, l.Dataset, dataset.Namespace, dataset.Name)})
		}
		loads = append(loads, *l)
	}
	return loads, err
}

// StartLoads starts a job for each target of each load.
func StartLoads(ctx context.Context, c Loader, loads []manifest.DataLoad, say func(format string, args ...any)) error {
	for _, l := range loads {
		for _, t := range l.Targets {
			if _, err := StartLoad(ctx, c, l, t, say); err != nil {
				return fmt.Errorf("DataLoad %s: %w", l.Name, err)
			}
		}
	}
	return nil
}

// StartLoad starts the job for one target of a load.
func StartLoad(ctx context.Context, c Loader, l manifest.DataLoad, t manifest.LoadTarget, say func(format string, args ...any)) (client.Job, error) {
	job, err := c.StartLoad(ctx, t.Path, client.LoadOptions{
		StatOptions: client.StatOptions{Sync: l.LoadMetadata}, Replicas: t.Replicas,
		Atomic: l.Atomic, Expires: time.Duration(l.ExpiresMs) * time.Millisecond,
	})
	if err == nil {
		say("dataload %s: job %d loads %s; goosefs job stat %d shows how far it is", l.Name, job.ID, t.Path, job.ID)
	}
	return job, err
}

package apply

import (
	"context"
	"errors"
	"fmt"
	"time"

	"goosefs/internal/client"
	"goosefs/internal/manifest"

	"github.com/urfave/cli/v2"
)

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

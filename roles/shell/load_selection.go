package shell

import (
	"bytes"
	"cmp"
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"slices"
	"strings"
	"syscall"

	"goosefs/internal/client"
	"goosefs/internal/conf"
	"goosefs/internal/wire/paths"

	"github.com/urfave/cli/v2"
)

func hostsFlag() cli.Flag {
	return &cli.StringFlag{Name: "hosts", Usage: "load on the workers of these hosts only, separated by commas"}
}

func localFlag() cli.Flag { return toggle("local", "load on the worker of this host") }

// hostsToLoad reads those flags; nil: any hosts.
func (s *session) hostsToLoad(ctx context.Context) (*client.LoadSelection, error) {
	hosts := strings.FieldsFunc(s.flags.String("hosts"), func(r rune) bool { return strings.ContainsRune(",; \t\r\n", r) })
	if s.flags.IsSet("hosts") && len(hosts) == 0 {
		return nil, usagef("--hosts names no host")
	}
	if s.flags.Bool("local") {
		host, err := s.localWorker(ctx)
		if err != nil {
			return nil, err
		}
		hosts = append(hosts, host)
	}
	if len(hosts) == 0 {
		return nil, nil
	}
	return &client.LoadSelection{Hosts: hosts}, nil
}

// localWorker is the host name of a live worker on this host.
func (s *session) localWorker(ctx context.Context) (string, error) {
	c, err := s.cluster()
	if err != nil {
		return "", err
	}
	properties, err := s.conf()
	if err != nil {
		return "", err
	}
	host, err := s.here()
	if err != nil {
		return "", err
	}
	workers, err := c.Workers(ctx)
	if err != nil {
		return "", err
	}
	live, _ := byLife(workers)
	near := hostsOn(properties.Node(), live)
	for _, here := range []func(string) bool{func(other string) bool { return other == host || near[other] }, s.env.isHere} {
		if i := slices.IndexFunc(live, func(w client.Worker) bool { return here(w.Host) }); i >= 0 {
			return live[i].Host, nil
		}
	}
	return "", faultf("load", host, syscall.ENOENT, "--local: no live worker is on this host; start one, or name others by --hosts")
}

// loadLists loads the paths in the files that the arguments name.
func (s *session) loadLists(ctx context.Context, o client.LoadOptions) error {
	paths, err := s.readLists(ctx, o.StatOptions)
	if err != nil {
		return err
	}
	if len(paths) == 1 || s.flags.Bool("dryrun") {
		return s.loadEach(ctx, paths, o)
	}
	if jobs, err := s.loadList(ctx, paths, o); err != nil || jobs == 1 {
		return err
	}
	return s.jobsLoaded(ctx, paths, o)
}

// loadList loads normalized paths as one job, or in halves if they are too many.
func (s *session) loadList(ctx context.Context, selected []string, o client.LoadOptions) (jobs int, err error) {
	o.Only = &client.LoadSelection{Paths: selected, Hosts: cmp.Or(o.Only, &client.LoadSelection{}).Hosts}
	if err := s.distributedLoad(ctx, paths.Root(selected), o); !errors.Is(err, paths.ErrListTooLong) || len(selected) == 1 {
		return 1, err
	}
	for half := range slices.Chunk(selected, (len(selected)+1)/2) {
		n, err := s.loadList(ctx, half, o)
		if jobs += n; stops(err) {
			return jobs, err
		} else if err != nil {
			s.report(err)
		}
	}
	return jobs, nil
}

// readLists returns the listed paths, normalized.
func (s *session) readLists(ctx context.Context, o client.StatOptions) (selected []string, err error) {
	c, err := s.cluster()
	if err != nil {
		return nil, err
	}
	mounts, err := c.Mounts(ctx)
	if stops(err) { // otherwise only the URIs of sources are not understood
		return nil, err
	}
	root := s.flags.String("root")
	for _, name := range s.flags.Args().Slice() {
		data, err := readMaybeGzipped(name)
		if err != nil {
			return nil, err
		}
		listed, err := paths.ListParser{
			Resolve: func(entry string) (string, error) {
				if inner, ok := strings.CutPrefix(entry, s.mount.Point+"/"); ok {
					entry = "/" + inner
				}
				return listedPath(entry, root, mounts)
			},
			Exists: func(path string) bool {
				_, err := c.Stat(ctx, path, o)
				return err == nil
			},
			Skipped: func(line int, text string) {
				fmt.Fprintf(s.errOut, "%s: line %d is taken for a heading: %s\n", oneLine(name), line, oneLine(text))
			},
		}.Parse(conf.DecodeText(data))
		if err != nil {
			return nil, faultf("load", name, syscall.EINVAL, "--index: %s: %v", oneLine(name), err)
		}
		selected = append(selected, listed...)
	}
	if len(selected) == 0 {
		return nil, usagef("--index: %s lists no paths", oneLine(s.arg(0)))
	}
	return paths.Normalize(selected), nil
}

// listedPath reads an entry of a list: a path, or the URI of an object in a mounted source.
func listedPath(entry, root string, mounts []client.MountPoint) (string, error) {
	switch {
	case entry == "":
		return "", errors.New("it has no path")
	case entry[0] == '/':
	case strings.Contains(entry, "://"):
		for _, m := range mounts {
			if rest, ok := strings.CutPrefix(entry+"/", strings.TrimSuffix(m.UFS, "/")+"/"); ok {
				return cleanPath(strings.TrimSuffix(m.Path, "/") + "/" + rest)
			}
		}
	case root == "":
		return "", fmt.Errorf("%q is not an absolute path; name its directory by --root", entry)
	default:
		entry = strings.TrimSuffix(root, "/") + "/" + entry
	}
	return cleanPath(entry)
}

func readMaybeGzipped(name string) ([]byte, error) {
	data, err := os.ReadFile(name)
	if err != nil {
		return nil, err
	}
	r, err := gzip.NewReader(bytes.NewReader(data))
	if err != nil {
		return data, nil
	}
	if data, err = io.ReadAll(r); err != nil {
		return nil, &fs.PathError{Op: "decompress", Path: name, Err: err}
	}
	return data, nil
}

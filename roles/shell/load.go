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
	"iter"
	"math"
	"os"
	"slices"
	"strings"
	"syscall"
	"time"

	"goosefs/internal/client"
	"goosefs/internal/conf"
	"goosefs/internal/wire/paths"
	"goosefs/roles/cmdline"
	"goosefs/roles/doctor"

	"github.com/urfave/cli/v2"
)

// jobCancelTime is how long an interrupted command tries to end its job.
const jobCancelTime = 10 * time.Second

func loadVerb() verb {
	return verb{
		name: "load", args: "[--replication <n>] [--bandwidth <size>] [--hosts <list>] [--local] [--dryrun] <path> ...",
		summary: "load files, or all files in a directory, into the cache",
		about: "Several files are loaded in parallel. If a file fails, the others are still loaded, and the failure is listed. The command also fails if not all files are cached when it ends. " +
			"With --replication, --bandwidth, --hosts or --local the masters do it as a job, which ends with the command; distributedLoad goes on.",
		examples: []string{"goosefs fs load /data", "goosefs fs load '/data/*.gz'", "goosefs fs load --bandwidth 100MB /data"},
		flags: func() []cli.Flag {
			return []cli.Flag{replicationFlag(), bandwidthFlag("load"), hostsFlag(), localFlag(), dryRunFlag("loaded")}
		},
		min: 1, max: -1,
		run: func(ctx context.Context, s *session) error {
			o, err := s.fresh(false)
			if err != nil {
				return err
			}
			job := client.LoadOptions{StatOptions: o, OverCapacity: true}
			if job.Replicas, err = s.number("replication", 1); err == nil {
				job.Bandwidth, err = s.bandwidth()
			}
			if err != nil {
				return err
			}
			if job.Only, err = hostsToLoad(ctx, s); err != nil {
				return err
			}
			job.OverCapacity = job.Only == nil // only the job can check that the files are on those hosts
			var paths []string
			err = s.each(ctx, 0, func(path string) error {
				paths = append(paths, path)
				if s.flags.Bool("dryrun") {
					return dryLoad(ctx, s, path, job)
				}
				if err := checkShares(ctx, s, path); err != nil {
					return err
				}
				if job.Replicas > 1 || job.Bandwidth > 0 || job.Only != nil {
					return loadAsJob(ctx, s, path, job)
				}
				return load(ctx, s, path, o)
			})
			if err != nil || s.flags.Bool("dryrun") {
				return err
			}
			return checkLoaded(ctx, s, paths, job.Bandwidth == 0 && job.Only == nil)
		},
	}
}

// loadAsJob has the masters load, for as long as the command runs.
func loadAsJob(ctx context.Context, s *session, path string, o client.LoadOptions) error {
	c, err := s.cluster()
	if err != nil {
		return err
	}
	job, err := c.StartLoad(ctx, path, o)
	if err != nil {
		return err
	}
	if job, err = s.followJob(ctx, c, job); err != nil {
		end, cancel := context.WithTimeout(context.WithoutCancel(ctx), jobCancelTime)
		defer cancel()
		if _, failed := c.CancelJob(end, job.ID); failed != nil {
			s.report(failed)
		}
		return err
	}
	switch {
	case job.Status != "COMPLETED" || job.Failed > 0:
		return loadEnded(s, path, job)
	case job.Files == 0 && job.CachedFiles > 0:
		return s.sayf("%s already in GooseFS fully\n", s.name(path))
	}
	return s.sayf("%s loaded\n", s.name(path))
}

func load(ctx context.Context, s *session, path string, o client.StatOptions) error {
	c, err := s.cluster()
	if err != nil {
		return err
	}
	var total totals
	if s.watched { // a bar needs to know how long it is
		if total, err = countTree(ctx, s, path, o); err != nil {
			return err
		}
	}
	var loaded totals
	var failures []error
	m := s.startMeter("Loading "+cmdline.Shown(path), max(0, total.bytes-total.cached), inBytes)
	err = inParallel(ctx, files(tree(ctx, c, path, o), path),
		func(ctx context.Context, i client.Info) error {
			if i.Symlink != "" {
				return isLink("load", i)
			}
			if i.Percent >= 100 || i.Length == 0 {
				return nil
			}
			return loadFile(ctx, c, i, m.add)
		},
		func(i client.Info, err error) error {
			switch {
			case stops(err):
				return err
			case err != nil:
				failures = append(failures, err)
				return nil
			}
			loaded.add(i)
			if m != nil && s.toPerson {
				return nil // the bar tells enough
			}
			if i.Percent >= 100 || i.Length == 0 {
				return s.sayf("%s already in GooseFS fully\n", s.name(i.Path))
			}
			return s.sayf("%s loaded\n", s.name(i.Path))
		})
	m.stop(err == nil && len(failures) == 0)
	if m != nil && s.toPerson && err == nil && len(failures) == 0 {
		s.sayf("%s loaded\n", s.name(path))
	}
	s.reportAll(failures)
	switch {
	case err != nil:
		return err
	case len(failures) > 0:
		return faultf("load", path, errnoOf(failures[0]), "%s: %d of %d files failed to load", path, len(failures), int64(len(failures))+loaded.files)
	}
	return nil
}

// files leaves out directories, and links but for the one that was named.
func files(infos iter.Seq2[client.Info, error], named string) iter.Seq2[client.Info, error] {
	return func(yield func(client.Info, error) bool) {
		for info, err := range infos {
			if err == nil && (info.Dir || info.Symlink != "" && info.Path != named) {
				continue
			}
			if !yield(info, err) {
				return
			}
		}
	}
}

func hostsFlag() cli.Flag {
	return &cli.StringFlag{Name: "hosts", Usage: "load on the workers of these hosts only, separated by commas"}
}

func localFlag() cli.Flag { return toggle("local", "load on the worker of this host") }

// hostsToLoad reads those flags; nil: any hosts.
func hostsToLoad(ctx context.Context, s *session) (*client.LoadSelection, error) {
	hosts := strings.FieldsFunc(s.flags.String("hosts"), func(r rune) bool { return strings.ContainsRune(",; \t\r\n", r) })
	if s.flags.IsSet("hosts") && len(hosts) == 0 {
		return nil, usagef("--hosts names no host")
	}
	if s.flags.Bool("local") {
		host, err := localWorker(ctx, s)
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
func localWorker(ctx context.Context, s *session) (string, error) {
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
	live, _ := doctor.ByLife(workers)
	near := hostsOn(properties.Node(), live)
	for _, here := range []func(string) bool{func(other string) bool { return other == host || near[other] }, s.env.isHere} {
		if i := slices.IndexFunc(live, func(w client.Worker) bool { return here(w.Host) }); i >= 0 {
			return live[i].Host, nil
		}
	}
	return "", faultf("load", host, syscall.ENOENT, "--local: no live worker is on this host; start one, or name others by --hosts")
}

// loadLists loads the paths in the files that the arguments name.
func loadLists(ctx context.Context, s *session, o client.LoadOptions) error {
	paths, err := readLists(ctx, s, o.StatOptions)
	if err != nil {
		return err
	}
	if len(paths) == 1 || s.flags.Bool("dryrun") {
		return loadEach(ctx, s, paths, o)
	}
	if jobs, err := loadList(ctx, s, paths, o); err != nil || jobs == 1 {
		return err
	}
	return jobsLoaded(ctx, s, paths, o)
}

// loadList loads normalized paths as one job, or in halves if they are too many.
func loadList(ctx context.Context, s *session, selected []string, o client.LoadOptions) (jobs int, err error) {
	o.Only = &client.LoadSelection{Paths: selected, Hosts: cmp.Or(o.Only, &client.LoadSelection{}).Hosts}
	if err := distributedLoad(ctx, s, paths.Root(selected), o); !errors.Is(err, paths.ErrListTooLong) || len(selected) == 1 {
		return 1, err
	}
	for half := range slices.Chunk(selected, (len(selected)+1)/2) {
		n, err := loadList(ctx, s, half, o)
		if jobs += n; stops(err) {
			return jobs, err
		} else if err != nil {
			s.report(err)
		}
	}
	return jobs, nil
}

// readLists returns the listed paths, normalized.
func readLists(ctx context.Context, s *session, o client.StatOptions) (selected []string, err error) {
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
				fmt.Fprintf(s.errOut, "%s: line %d is taken for a heading: %s\n", cmdline.OneLine(name), line, cmdline.OneLine(text))
			},
		}.Parse(conf.DecodeText(data))
		if err != nil {
			return nil, faultf("load", name, syscall.EINVAL, "--index: %s: %v", cmdline.OneLine(name), err)
		}
		selected = append(selected, listed...)
	}
	if len(selected) == 0 {
		return nil, usagef("--index: %s lists no paths", cmdline.OneLine(s.arg(0)))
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

const (
	loadChecks  = 3        // of one command, at most
	cheapReload = 64 << 20 // bytes; more are loaded again only if most of all has stayed
)

// checkLoaded fails unless all files below the paths are cached. What a load came to last may have evicted what was cached
// before. With reload, that is loaded again, for as long as this helps.
func checkLoaded(ctx context.Context, s *session, paths []string, reload bool) error {
	c, err := s.cluster()
	if err != nil {
		return err
	}
	if len(paths) > 1 { // each fits by itself
		if err := checkShares(ctx, s, paths...); err != nil {
			return err
		}
	}
	for check, before := 1, int64(math.MaxInt64); ; check++ {
		var t totals
		for _, path := range paths {
			err := eachLoadable(ctx, c, path, func(context.Context, client.Info) error { return nil }, t.add)
			if err != nil {
				return err
			}
		}
		missing := t.bytes - t.cached
		switch {
		case missing == 0:
			return nil
		case !reload || check == loadChecks || missing >= before || missing > max(cheapReload, t.cached):
			return faultf("load", paths[0], syscall.ENOSPC, "only %s of %s stayed in the cache: add workers, free or unpin other files, or load less", cmdline.HumanSize(t.cached), cmdline.HumanSize(t.bytes))
		}
		before = missing
		for _, path := range paths {
			err := eachLoadable(ctx, c, path, func(ctx context.Context, i client.Info) error {
				if i.Percent >= 100 {
					return nil
				}
				return loadFile(ctx, c, i, func(int64) {})
			}, func(client.Info) {})
			if err != nil {
				return err
			}
		}
	}
}

// checkShares fails if the files below some paths exceed a share of the cache that workers enforce.
func checkShares(ctx context.Context, s *session, roots ...string) error {
	c, err := s.cluster()
	if err != nil {
		return err
	}
	workers, _ := c.Workers(ctx) // if the masters do not answer, the load says so
	var list []paths.Share
	for _, u := range client.SumShares(workers) {
		if u.Ignoring > 0 {
			u.Max = 100
		}
		list = append(list, paths.Share{Path: u.Path, Max: u.Max})
	}
	demand := paths.NewDemand(list)
	if demand == nil {
		return nil
	}
	for _, path := range roots {
		err := eachLoadable(ctx, c, path, func(context.Context, client.Info) error { return nil }, func(i client.Info) { demand.Add(i.Path, i.Length) })
		if err != nil {
			return err
		}
	}
	if err := demand.Check(liveQuota(workers)); err != nil {
		return faultf("load", roots[0], syscall.ENOSPC, "%v", err)
	}
	return nil
}

func liveQuota(workers []client.Worker) (bytes int64) {
	for _, w := range workers {
		for _, t := range w.Tiers {
			if w.Live {
				bytes += t.Quota
			}
		}
	}
	return bytes
}

// eachLoadable calls work in parallel for the files below a path that can be fetched, and then done for one at a time.
func eachLoadable(ctx context.Context, c cluster, path string, work func(context.Context, client.Info) error, done func(client.Info)) error {
	loadable := func(i client.Info) bool { return i.Symlink == "" && i.Length > 0 && i.Persistence == "PERSISTED" }
	err := inParallel(ctx, files(tree(ctx, c, path, client.StatOptions{}), path),
		func(ctx context.Context, i client.Info) error {
			if !loadable(i) {
				return nil
			}
			return work(ctx, i)
		},
		func(i client.Info, err error) error {
			switch {
			case isNotExist(err): // it was removed meanwhile
				return nil
			case err == nil && loadable(i):
				done(i)
			}
			return err
		})
	if isNotExist(err) {
		return nil
	}
	return err
}

func freeVerb() verb {
	return verb{
		name: "free", args: "[-f] [--dryrun] <path> ...",
		summary:  "drop the cached bytes of files; the files stay",
		about:    "The command returns when no worker caches any part of them.",
		examples: []string{"goosefs fs free /data/old", "goosefs fs free -f /"},
		flags: func() []cli.Flag {
			return []cli.Flag{toggle("f", "free pinned files too; needed to free /"), dryRunFlag("freed")}
		},
		min: 1, max: -1,
		run: func(ctx context.Context, s *session) error {
			c, err := s.cluster()
			if err != nil {
				return err
			}
			return s.each(ctx, 0, func(path string) error {
				if path == "/" && !s.flags.Bool("f") {
					return faultf("free", path, syscall.EPERM, "Nothing was freed. To free everything in the cache: free -f %s", cmdline.ShellWord(cmp.Or(s.mount.Point, "/")))
				}
				if !s.flags.Bool("f") {
					settings, err := c.PathSettings(ctx)
					if err == nil {
						err = pinnedBelow(settings, path)
					}
					if err != nil {
						return err
					}
				}
				if s.flags.Bool("dryrun") {
					t, err := countTree(ctx, s, path, client.StatOptions{MaxAge: -1})
					if err != nil {
						return err
					}
					return s.sayf("%s: %d files, of which %s are cached, would be freed\n", s.name(path), t.files, cmdline.HumanSize(t.cached))
				}
				m := s.startMeter("Freeing "+cmdline.Shown(path), 0, noUnit)
				err := c.Free(ctx, path, true)
				m.stop(err == nil)
				if err != nil {
					return err
				}
				return s.sayf("%s was successfully freed from GooseFS space.\n", s.name(path))
			})
		},
	}
}

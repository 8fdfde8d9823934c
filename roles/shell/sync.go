package shell

import (
	"context"
	"fmt"
	"path"

	"goosefs/internal/client"
	"goosefs/roles/cmdline"

	"github.com/urfave/cli/v2"
)

func loadMetadataVerb() verb {
	return verb{
		name: "loadMetadata", args: "[-R] [-F] <path> ...",
		summary:  "load names and attributes from the under file system",
		about:    "A directory that has been read before is not read again, unless -F is given.",
		examples: []string{"goosefs fs loadMetadata -R /data", "goosefs fs loadMetadata -R -F /data/new"},
		flags: func() []cli.Flag {
			return []cli.Flag{
				toggle("R", "include subdirectories"),
				toggle("F", "reload metadata that is already loaded"),
			}
		},
		min: 1, max: -1,
		run: runLoadMetadata,
	}
}

func runLoadMetadata(ctx context.Context, s *session) error {
	o, err := s.fresh(s.flags.Bool("F"))
	if err != nil {
		return err
	}
	err = s.each(ctx, 0, func(path string) error {
		var t totals
		if s.flags.Bool("R") {
			t, err = countTree(ctx, s, path, o)
		} else {
			t, err = countChildren(ctx, s, path, o)
		}
		if err != nil {
			return err
		}
		return s.sayf("Loaded metadata of %s: %d files, %d directories, %s\n", s.name(path), t.files, t.dirs, cmdline.HumanSize(t.bytes))
	})
	if err == nil && !o.Sync && o.MaxAge <= 0 {
		fmt.Fprintln(s.errOut, "Directories that were read before were read again only if their sync interval had passed. To see what changed in the source until now, add -F")
	}
	return err
}

// countChildren adds up one directory.
func countChildren(ctx context.Context, s *session, path string, o client.StatOptions) (totals, error) {
	var t totals
	c, err := s.cluster()
	if err != nil {
		return t, err
	}
	for info, err := range c.List(ctx, path, o) {
		if err != nil {
			return t, err
		}
		t.add(info)
	}
	return t, nil
}

func checkConsistencyVerb() verb {
	return verb{
		name: "checkConsistency", args: "[-r] [-t <n>] <path> ...",
		summary: "compare what is known of files with the under file system, and repair it with -r",
		about: "Nothing is changed without -r. The under file system is never changed: a repair has the masters look at it again. " +
			"The exit code is 1 if something is inconsistent and was not repaired.",
		examples: []string{"goosefs fs checkConsistency /data", "goosefs fs checkConsistency -r /data"},
		flags: func() []cli.Flag {
			return []cli.Flag{
				toggle("r", "repair what is inconsistent"),
				&cli.IntFlag{Name: "t", Aliases: []string{"threads"}, Usage: "number of paths to repair in parallel", Value: 1},
				jsonFlag(),
			}
		},
		min: 1, max: -1,
		run: runCheckConsistency,
	}
}

func runCheckConsistency(ctx context.Context, s *session) error {
	threads, err := s.threads("-t")
	if err != nil {
		return err
	}
	c, err := s.cluster()
	if err != nil {
		return err
	}
	healthy := true
	err = s.each(ctx, 0, func(at string) error {
		wrong, err := c.CheckConsistency(ctx, at)
		switch {
		case err != nil:
			return err
		case s.flags.Bool("r"):
			return repairPaths(ctx, s, c, at, wrong, threads)
		}
		healthy = healthy && len(wrong) == 0
		return printInconsistent(s, at, wrong)
	})
	if err == nil && !healthy {
		return &exit{code: exitProblems}
	}
	return err
}

func printInconsistent(s *session, at string, wrong []string) error {
	if s.wantsJSON() {
		return s.json(map[string]any{"path": at, "inconsistent": append([]string{}, wrong...)})
	}
	if len(wrong) == 0 {
		return s.sayf("%s is consistent with the under storage system.\n", s.name(at))
	}
	s.printf("The following files are inconsistent:\n")
	for _, p := range wrong {
		s.printf("%s\n", s.name(p))
	}
	return nil
}

// repairPaths has the masters look again at what they know wrongly.
func repairPaths(ctx context.Context, s *session, c cluster, at string, wrong []string, threads int) error {
	if len(wrong) == 0 {
		return printInconsistent(s, at, wrong)
	}
	if !s.wantsJSON() {
		s.printf("%s has: %d inconsistent files. Repairing with %d threads.\n", s.name(at), len(wrong), threads)
	}
	return inParallelOf(ctx, threads, each(wrong),
		func(ctx context.Context, p string) error { return lookAgain(ctx, c, p) },
		func(p string, err error) error {
			switch {
			case err != nil:
				return s.survive(err)
			case s.wantsJSON():
				return s.json(map[string]any{"path": p, "repaired": true})
			}
			return s.sayf("Repaired path: %s\n", s.name(p))
		})
}

// lookAgain has the masters compare a path, and the listing that it is in, with the under file system.
func lookAgain(ctx context.Context, c cluster, p string) error {
	for _, err := range c.List(ctx, path.Dir(p), client.StatOptions{Sync: true}) {
		if err != nil {
			return err
		}
	}
	if _, err := c.Stat(ctx, p, client.StatOptions{Sync: true}); err != nil && !isNotExist(err) {
		return err // that it is gone is what there was to learn
	}
	return nil
}

// What is kept in step is a path with this property: GooseFS 1.x has events of HDFS instead, for HDFS alone.
const (
	syncProperty = "goosefs.user.file.metadata.sync.interval"
	syncInterval = "30s"
)

func startSyncVerb() verb {
	return verb{
		name: "startSync", args: "<path>",
		summary: "show what changes in the under file system within " + syncInterval,
		about: "Directories below the path are compared with the under file system while they are in use. " +
			"It sets " + syncProperty + " for the path, for which goosefs fsadmin pathConf takes other intervals.",
		examples: []string{"goosefs fs startSync /data"},
		min:      1, max: 1,
		run: func(ctx context.Context, s *session) error {
			return s.set(ctx, client.SettingsChange{Properties: map[string]string{syncProperty: syncInterval}}, "Started automatic syncing of '%s'.\n")
		},
	}
}

func stopSyncVerb() verb {
	return verb{
		name: "stopSync", args: "<path>",
		summary:  "end what startSync began",
		about:    "The path gets the interval of its source again.",
		examples: []string{"goosefs fs stopSync /data"},
		min:      1, max: 1,
		run: func(ctx context.Context, s *session) error {
			return s.set(ctx, client.SettingsChange{Remove: []string{syncProperty}}, "Stopped automatic syncing of '%s'.\n")
		},
	}
}

func getSyncPathListVerb() verb {
	return verb{
		name: "getSyncPathList", summary: "list the paths that startSync was called for",
		examples: []string{"goosefs fs getSyncPathList"},
		flags:    onlyJSON,
		run: func(ctx context.Context, s *session) error {
			return listPathsWith(ctx, s, "The following paths are under active sync\n", "interval", func(properties map[string]string) (any, bool) {
				interval, synced := properties[syncProperty]
				return interval, synced
			})
		},
	}
}

package shell

import (
	"context"
	"fmt"
	"syscall"
	"time"

	"goosefs/internal/client"
	"goosefs/internal/conf"
	"goosefs/ufs/frozen"

	"github.com/urfave/cli/v2"
)

func snapshotCreateVerb() verb {
	return verb{
		name: "create", args: "[--at <time>] [--store] [--pin] [--image] [--sync] [--keep <n>] <path> <name>",
		summary: "keep the present or a past version of a directory under a name",
		about: "The snapshot appears at " + frozen.SnapshotDir + "/<name>. It copies no data: in a bucket with versioning it names the objects' versions, " +
			"and elsewhere a file that is changed stays readable only while it is cached. Pending writes below the path are waited for.\n\n" +
			"Without a cluster, the path is a source's URI or in a mount of goosefs mount, and the list is always stored.\n\n" +
			"If the snapshot is not one moment of the directory, it is kept, the paths that differ are named, and the command fails.",
		examples: []string{
			"goosefs snapshot create /data/train v3", "goosefs snapshot create --store --pin /data/train v3",
			"goosefs snapshot create --at '2h ago' /data/train before", "goosefs snapshot create s3://bucket/train v3",
		},
		flags: func() []cli.Flag {
			return []cli.Flag{
				&cli.StringFlag{Name: "at", Usage: "take the directory as its bucket with versioning had it at this `time`, such as '2h ago' or 2026-12-28T09:00Z"},
				toggle("store", "also write its list into the source: see goosefs snapshot store"), pinFlag(), imageFlag(),
				&cli.IntFlag{Name: "keep", Usage: "name it <name>-TIME, and then remove all but the newest `n` of the directory's snapshots that are named so"},
				toggle("sync", "compare the directory with its source at once, which saves a listing if a bucket has changed"),
			}
		},
		min: 2, max: 2,
		run: runSnapshotCreate,
	}
}

func runSnapshotCreate(ctx context.Context, s *session) error {
	fresh, err := s.fresh(s.flags.Bool("sync"))
	if err != nil {
		return err
	}
	o := client.SnapshotOptions{Sync: fresh.Sync}
	if s.flags.IsSet("at") {
		if o.At, err = conf.ParseInstant(s.flags.String("at"), time.Now().In(s.env.zone)); err != nil {
			return usagef("--at: %v", err)
		}
	}
	if s.flags.IsSet("keep") && s.flags.Int("keep") < 1 {
		return usagef("--keep: write 1 or more")
	}
	return s.atSnapshotPath(ctx, "create", 0, func(c cluster, p snapshotPath) error {
		create := func(name string) error { return s.createSnapshot(ctx, c.(clientCluster), p, name, o) }
		switch {
		case !s.flags.IsSet("keep"):
			return create(s.arg(1))
		case p.source != "":
			return usagef("--keep needs a cluster")
		}
		return s.extendSeries(ctx, c, s.arg(1), s.flags.Int("keep"), create)
	})
}

func snapshotImportVerb() verb {
	return verb{
		name: "import", args: "[--pin] [--image] <path> <name>",
		summary:  "make a snapshot from the list that is stored in a directory",
		about:    "The list is the one that goosefs snapshot store has written, in this cluster or in another one.",
		examples: []string{"goosefs snapshot import /data/train v3"},
		flags:    func() []cli.Flag { return []cli.Flag{pinFlag(), imageFlag()} },
		min:      2, max: 2,
		run: func(ctx context.Context, s *session) error {
			return s.atSnapshotPath(ctx, "import", 0, func(c cluster, p snapshotPath) error {
				return s.createSnapshot(ctx, c.(clientCluster), p, s.arg(1), client.SnapshotOptions{Stored: true})
			})
		},
	}
}

func (s *session) createSnapshot(ctx context.Context, c clientCluster, p snapshotPath, name string, o client.SnapshotOptions) error {
	tree := p.path
	if !o.Stored && o.At.IsZero() {
		if _, err := s.drain(ctx, c, tree, s.env.failingFor); err != nil {
			return err
		}
	}
	made, err := c.CreateSnapshot(ctx, tree, name, o)
	if err != nil {
		return err
	}
	one, err := findSnapshot(ctx, c, name)
	if err != nil {
		return err
	}
	if p.source == "" {
		s.printf("The snapshot %s of %s is at %s: %d files, %s\n", name, s.name(tree), one.At, one.Files, humanSize(one.Bytes))
	} else {
		s.printf("The snapshot %s of %s has %d files, %s\n", name, s.name(p.shown(tree)), one.Files, humanSize(one.Bytes))
	}
	if !one.Instant.IsZero() {
		s.printf("It shows the bucket at %s. Versions that a lifecycle rule has removed cannot be seen\n", conf.FormatInstant(one.Instant))
		s.printf("A file that another program was still uploading in parts can show as finished, since Amazon dates it by the start of its upload\n")
	}
	if made.GetPrivate() {
		s.printf("Only you can enter it, because it cannot be told who else could read its files\n")
	}
	if why := made.GetUnversioned(); why != "" && (o.Stored || !o.At.IsZero()) {
		s.printf("Files that have changed since cannot be read: %s\n", oneLine(why))
	}
	if one.Unversioned > 0 {
		why, remedy := "", " With --pin they stay cached."
		if made.GetUnversioned() != "" {
			why = ", because " + oneLine(made.GetUnversioned())
		}
		if s.flags.Bool("pin") || p.source != "" {
			remedy = ""
		}
		s.printf("%d of its files are safe from changes only while they are cached%s.%s\n", one.Unversioned, why, remedy)
	}
	for _, flaw := range made.GetFlaws() {
		s.report(fmt.Errorf("%s", join(tree, flaw)))
	}
	if one.Flaws > 0 {
		s.report(faultf("snapshot", tree, syscall.EAGAIN, "%s is not one moment of %s: %d path(s) differ", name, tree, one.Flaws))
	}
	if p.source != "" {
		if err := storeList(ctx, s, c, one); err != nil {
			return err
		}
		s.printf("Mount it: goosefs mount %s <directory> --snapshot %s\n", s.name(p.shown(tree)), name)
		return s.result()
	}
	for _, step := range []struct {
		flag string
		do   func(context.Context, *session, clientCluster, snapshot) error
	}{{"pin", pinSnapshot}, {"store", storeList}, {"image", makeImage}} {
		if !s.flags.Bool(step.flag) {
			continue
		}
		if err := step.do(ctx, s, c, one); stops(err) {
			return err
		} else if err != nil {
			s.report(fmt.Errorf("the snapshot is made, but --%s has failed: %w", step.flag, err))
		}
	}
	return s.result()
}

// pinSnapshot loads a snapshot, and has workers keep it.
func pinSnapshot(ctx context.Context, s *session, c clientCluster, one snapshot) error {
	if err := c.ChangeSettings(ctx, one.At, client.SettingsChange{Pinned: new(true)}); err != nil {
		return err
	}
	m := s.startMeter("Loading "+one.At, one.Bytes, inBytes)
	err := eachLoadable(ctx, c, one.At, func(ctx context.Context, i client.Info) error { return c.Load(ctx, i, m.add) }, func(client.Info) {})
	if m.stop(err == nil); err == nil {
		err = checkLoaded(ctx, s, []string{one.At}, true)
	}
	if err != nil {
		return err
	}
	return s.sayf("Its files are cached and pinned\n")
}

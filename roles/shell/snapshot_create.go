package shell

import (
	"bytes"
	"compress/gzip"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"
	"strings"
	"syscall"
	"time"

	"goosefs/internal/client"
	"goosefs/internal/conf"
	"goosefs/roles/cmdline"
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
	return atSnapshotPath(ctx, s, "create", 0, func(c cluster, p snapshotPath) error {
		create := func(name string) error { return createSnapshot(ctx, s, c.(clientCluster), p, name, o) }
		switch {
		case !s.flags.IsSet("keep"):
			return create(s.arg(1))
		case p.source != "":
			return usagef("--keep needs a cluster")
		}
		return extendSeries(ctx, s, c, s.arg(1), s.flags.Int("keep"), create)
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
			return atSnapshotPath(ctx, s, "import", 0, func(c cluster, p snapshotPath) error {
				return createSnapshot(ctx, s, c.(clientCluster), p, s.arg(1), client.SnapshotOptions{Stored: true})
			})
		},
	}
}

func createSnapshot(ctx context.Context, s *session, c clientCluster, p snapshotPath, name string, o client.SnapshotOptions) error {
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
		s.printf("The snapshot %s of %s is at %s: %d files, %s\n", name, s.name(tree), one.At, one.Files, cmdline.HumanSize(one.Bytes))
	} else {
		s.printf("The snapshot %s of %s has %d files, %s\n", name, s.name(p.shown(tree)), one.Files, cmdline.HumanSize(one.Bytes))
	}
	if !one.Instant.IsZero() {
		s.printf("It shows the bucket at %s. Versions that a lifecycle rule has removed cannot be seen\n", conf.FormatInstant(one.Instant))
		s.printf("A file that another program was still uploading in parts can show as finished, since Amazon dates it by the start of its upload\n")
	}
	if made.GetPrivate() {
		s.printf("Only you can enter it, because it cannot be told who else could read its files\n")
	}
	if why := made.GetUnversioned(); why != "" && (o.Stored || !o.At.IsZero()) {
		s.printf("Files that have changed since cannot be read: %s\n", cmdline.OneLine(why))
	}
	if one.Unversioned > 0 {
		why, remedy := "", " With --pin they stay cached."
		if made.GetUnversioned() != "" {
			why = ", because " + cmdline.OneLine(made.GetUnversioned())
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

// A series is the snapshots of one directory whose names are the series' name and a time. Those names sort by age.
const seriesTime = "-20060102T150405Z"

// timeInSeries returns the time in the name of a series' snapshot.
func timeInSeries(series, name string) (time.Time, bool) {
	rest, ok := strings.CutPrefix(name, series)
	at, err := time.Parse(seriesTime, rest)
	return at, ok && err == nil && at.Format(seriesTime) == rest
}

// nextInSeries returns the name of the next snapshot, which sorts after all others even if the clock has gone back.
func nextInSeries(all []snapshot, series string, now time.Time) string {
	now = now.UTC().Truncate(time.Second)
	for _, one := range all {
		if at, ok := timeInSeries(series, one.Name); ok && !at.Before(now) {
			now = at.Add(time.Second)
		}
	}
	return series + now.Format(seriesTime)
}

// surplus returns the snapshots of a series that are older than its newest keep exact ones.
func surplus(all []snapshot, series, tree string, keep int) []snapshot {
	own := slices.DeleteFunc(slices.Clone(all), func(one snapshot) bool {
		_, ok := timeInSeries(series, one.Name)
		return !ok || one.Tree != tree || !one.Complete || one.ID == "" // without an id it is another user's
	})
	slices.SortFunc(own, func(a, b snapshot) int { return strings.Compare(b.Name, a.Name) })
	for len(own) > 0 && keep > 0 {
		if own[0].Flaws == 0 {
			keep--
		}
		own = own[1:]
	}
	return own
}

// extendSeries makes the next snapshot of a series. It prunes the series only if that has succeeded.
func extendSeries(ctx context.Context, s *session, c cluster, series string, keep int, create func(name string) error) error {
	all, err := snapshotsOf(ctx, c)
	if err != nil {
		return err
	}
	name := nextInSeries(all, series, time.Now())
	if err := create(name); err != nil {
		return err
	}
	made, err := findSnapshot(ctx, c, name)
	if err != nil {
		return err
	}
	for _, old := range surplus(append(all, made), series, made.Tree, keep) {
		if err = dropImage(ctx, c, old); err == nil {
			err = c.Unmount(ctx, old.At)
		}
		if err != nil {
			s.report(fmt.Errorf("the snapshot is made, but %s cannot be removed: %w", old.Name, err))
			continue
		}
		s.printf("Removed the snapshot %s\n", old.Name)
	}
	return s.result()
}

func snapshotStoreVerb() verb {
	return verb{
		name: "store", args: "<name>",
		summary:  "write the list of a snapshot into its source, for other hosts and clusters",
		about:    "The list is the file " + frozen.ListName("<name>") + " in the snapshot's directory. It never replaces another one.",
		examples: []string{"goosefs snapshot store v3"},
		min:      1, max: 1,
		run: withSnapshot(storeList),
	}
}

func storeList(ctx context.Context, s *session, c clientCluster, one snapshot) error {
	list, err := c.SnapshotList(ctx, one.Name)
	if err != nil {
		return err
	}
	at := join(one.Tree, frozen.OldListPath(one.Name))
	id, err := storedID(ctx, c, at)
	if isNotExist(err) {
		at = join(one.Tree, frozen.ListName(one.Name))
		id, err = storedID(ctx, c, at)
	}
	if isNotExist(err) {
		err = writeList(ctx, c, one, at, list)
	} else if err == nil && id != listID(bytes.NewReader(list)) {
		err = faultf("store", at, syscall.EEXIST, "%s is another list. Choose another name, or first remove that file", at)
	}
	if err == nil {
		_, err = s.drain(ctx, c, at, s.env.failingFor)
	}
	if err != nil {
		return err
	}
	return s.sayf("Stored its list as %s\n", s.name(at))
}

func writeList(ctx context.Context, c clientCluster, one snapshot, at string, list []byte) error {
	mode, group, err := listReaders(ctx, c, one)
	if err == nil { // the directory may have been removed
		err = c.Mkdir(ctx, one.Tree, client.MkdirOptions{Recursive: true, AllowExists: true})
	}
	if err != nil {
		return err
	}
	o, forGroup := client.CreateOptions{Type: client.AsyncThrough, Mode: mode}, mode == 0o640
	if forGroup {
		o.Mode = 0o600
	}
	err = writeWhole(ctx, c, at, o, false, func(to newFile) error {
		_, err := to.Write(list)
		return err
	})
	if err == nil && forGroup {
		if err = c.SetAttributes(ctx, at, client.Attributes{Group: &group, Mode: &mode}); errors.Is(err, fs.ErrPermission) {
			return nil // the user is not in that group
		}
	}
	return err
}

// listReaders returns the mode and group that let those read a list who can read all that it names. So they can still copy the whole tree.
func listReaders(ctx context.Context, c cluster, one snapshot) (mode uint32, group string, err error) {
	root, err := c.Stat(ctx, one.At, client.StatOptions{})
	if err != nil {
		return 0, "", err
	}
	mode = 0o644
	restrict := func(i client.Info) {
		need := uint32(4)
		if i.Dir {
			need = 5
		}
		lacks := func(bits uint32) bool {
			barred := i.Path == one.At && one.Instant.IsZero() && bits&1 == 0 // and so from the list, which is in that directory
			return bits&need != need && !barred
		}
		switch {
		case lacks(i.Mode >> 3), slices.ContainsFunc(i.ACL, func(e client.ACLEntry) bool { return e.Kind != client.ACLOther && lacks(e.Rights) }),
			lacks(i.Mode) && i.Group != root.Group:
			mode = 0o600
		case lacks(i.Mode):
			mode &= 0o640
		}
	}
	restrict(root)
	err = visit(ctx, c, one.At, client.StatOptions{}, restrict)
	return mode, root.Group, err
}

// storedID returns the [listID] of the file at a path.
func storedID(ctx context.Context, c cluster, p string) (id string, err error) {
	if _, err := c.Stat(ctx, p, client.StatOptions{Sync: true}); err != nil {
		return "", err
	}
	var list bytes.Buffer
	err = withFile(ctx, c, p, func(from file) error { return copyRange(ctx, &list, from, 0, from.Info().Length, 1<<20) })
	return listID(&list), err
}

// listID returns the id of a list's snapshot; it is empty for what is no list, or a damaged one.
func listID(list io.Reader) string {
	var of frozen.Snapshot
	lines, err := gzip.NewReader(list)
	if err != nil || json.NewDecoder(lines).Decode(&of) != nil {
		return ""
	}
	if _, err := io.Copy(io.Discard, lines); err != nil {
		return ""
	}
	return of.ID
}

package shell

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"goosefs/internal/client"
	"goosefs/internal/secrets"
	"goosefs/roles/cmdline"
	"goosefs/ufs/frozen"

	"github.com/urfave/cli/v2"
)

func snapshotVerbs() []entry {
	return []entry{
		snapshotCreateVerb(), snapshotLsVerb(), snapshotDiffVerb(), snapshotVerifyVerb(), snapshotRestoreVerb(),
		snapshotStoreVerb(), snapshotImportVerb(), snapshotImageVerb(), snapshotRmVerb(),
	}
}

// snapshot is a snapshot as the table of mounts shows it, and as --json prints it.
type snapshot struct {
	Name     string `json:"name"`
	At       string `json:"at"`
	Complete bool   `json:"complete"`
	frozen.Snapshot
}

func snapshotsOf(ctx context.Context, c cluster) (all []snapshot, err error) {
	mounts, err := c.Mounts(ctx)
	for _, m := range mounts {
		if frozen.IsSnapshot(m.UFS) && m.Path != frozen.SnapshotDir {
			all = append(all, snapshot{path.Base(m.Path), m.Path, m.ReadOnly, frozen.SnapshotOf(m.UFS, m.Options)})
		}
	}
	return all, err
}

func findSnapshot(ctx context.Context, c cluster, name string) (snapshot, error) {
	all, err := snapshotsOf(ctx, c)
	if err != nil {
		return snapshot{}, err
	}
	for _, one := range all {
		if one.Name == name {
			return one, nil
		}
	}
	return snapshot{}, faultf("snapshot", name, syscall.ENOENT, "There is no snapshot %s: goosefs snapshot ls lists them", name)
}

// withSnapshot runs do with the complete snapshot that the first argument names.
func withSnapshot(do func(context.Context, *session, clientCluster, snapshot) error) func(context.Context, *session) error {
	return func(ctx context.Context, s *session) error {
		c, err := s.cluster()
		if err != nil {
			return err
		}
		one, err := completeSnapshot(ctx, c, s.arg(0))
		if err != nil {
			return err
		}
		return do(ctx, s, c.(clientCluster), one)
	}
}

func completeSnapshot(ctx context.Context, c cluster, name string) (snapshot, error) {
	one, err := findSnapshot(ctx, c, name)
	if err == nil && !one.Complete {
		err = faultf("snapshot", one.At, syscall.EBUSY, "The snapshot %[1]s is incomplete. Unless it is being made, run: goosefs snapshot rm %[1]s", name)
	}
	return one, err
}

func snapshotLsVerb() verb {
	return verb{
		name: "ls", args: "[--json]",
		summary:  "list the snapshots",
		about:    "Users other than superusers see only the names and paths of those that they did not make.",
		examples: []string{"goosefs snapshot ls"},
		flags:    onlyJSON,
		run:      runSnapshotLs,
	}
}

func runSnapshotLs(ctx context.Context, s *session) error {
	c, err := s.cluster()
	if err != nil {
		return err
	}
	clock, err := s.clock()
	if err != nil {
		return err
	}
	all, err := snapshotsOf(ctx, c)
	if err != nil {
		return err
	}
	table := [][]string{{"name", "files", "size", "created", "state", "path"}}
	for _, one := range all {
		switch {
		case s.wantsJSON():
			err = errors.Join(err, s.json(one))
		case one.ID == "":
			table = append(table, []string{one.Name, "-", "-", "-", one.state(), s.name(one.Tree)})
		default:
			table = append(table, []string{one.Name, strconv.FormatInt(one.Files, 10), cmdline.HumanSize(one.Bytes), clock(one.Created), one.state(), s.name(one.Tree)})
		}
	}
	switch {
	case s.wantsJSON():
		return err
	case len(all) == 0:
		return s.printf("There is no snapshot. Make one: goosefs snapshot create <path> <name>\n")
	}
	return s.printColumns(table, []int{12, 8, 10, 22, 12, 0})
}

func (one snapshot) state() string {
	state := "versioned"
	switch {
	case !one.Complete:
		return "incomplete"
	case one.ID == "":
		return "-"
	case one.Unversioned > 0:
		state = "unversioned"
	}
	if !one.Instant.IsZero() {
		state = "past"
	}
	if one.Flaws > 0 {
		state += ",inexact"
	}
	return state
}

func snapshotRmVerb() verb {
	return verb{
		name: "rm", args: "<name>",
		summary:  "remove a snapshot from this cluster, with its pin and its image",
		about:    "The source is not touched: its old versions and a stored list stay.",
		examples: []string{"goosefs snapshot rm v3"},
		min:      1, max: 1,
		run: runSnapshotRm,
	}
}

func runSnapshotRm(ctx context.Context, s *session) error {
	c, err := s.cluster()
	if err != nil {
		return err
	}
	one, err := findSnapshot(ctx, c, s.arg(0))
	if err == nil {
		err = dropImage(ctx, c, one)
	}
	if err == nil {
		err = c.Unmount(ctx, one.At)
	}
	if err != nil {
		return err
	}
	return s.sayf("Removed the snapshot %s\n", one.Name)
}

func (one snapshot) imagePath() string { return frozen.Dir + "/" + one.StateName(one.Name) }

func dropImage(ctx context.Context, c cluster, one snapshot) error {
	_, found, err := stateAt(ctx, c, one.imagePath())
	if err != nil || !found {
		return err
	}
	return c.Unmount(ctx, one.imagePath())
}

func snapshotImageVerb() verb {
	return verb{
		name: "image", args: "[--load] <name>",
		summary:  "make the image of a snapshot, from which small files are read as fast as from a disk",
		about:    "Pods and goosefs fuse --snapshot mount it where the host can. It is a frozen state, which only the cache has. An earlier image is replaced.",
		examples: []string{"goosefs snapshot image --load v3"},
		flags:    func() []cli.Flag { return []cli.Flag{toggle("load", "also cache the contents of the image")} },
		min:      1, max: 1,
		run: withSnapshot(makeImage),
	}
}

func makeImage(ctx context.Context, s *session, c clientCluster, one snapshot) error {
	if err := dropImage(ctx, c, one); err != nil {
		return err
	}
	// Asked first: if the snapshot is replaced meanwhile, the image is taken for that of neither.
	root, err := c.Stat(ctx, one.At, client.StatOptions{})
	if err != nil {
		return err
	}
	if err := freezeTree(ctx, s, c, one.At, one.imagePath(), "--snapshot "+one.Name); err != nil {
		return err
	}
	err = store(ctx, c, join(one.imagePath(), frozen.RootFile), strings.NewReader(strconv.FormatInt(root.FileNumber(), 10)+"\n"))
	if err != nil || !s.flags.Bool("load") {
		return err
	}
	return loadImage(ctx, s, c, one)
}

func loadImage(ctx context.Context, s *session, c clientCluster, one snapshot) error {
	data, err := c.Stat(ctx, join(one.imagePath(), frozen.Data), client.StatOptions{})
	if err != nil {
		return err
	}
	m := s.startMeter("Loading the image of "+one.Name, data.Length, inBytes)
	err = c.Load(ctx, data, m.add)
	if m.stop(err == nil); err == nil {
		err = checkLoaded(ctx, s, []string{data.Path}, true)
	}
	if err != nil {
		return fmt.Errorf("the image is made, but not all of it is cached; goosefs snapshot verify %s says what the source lacks: %w", one.Name, err)
	}
	return s.sayf("Its contents are cached\n")
}

func snapshotVerifyVerb() verb {
	return verb{
		name: "verify", args: "<name>",
		summary:  "say which files of a snapshot cannot be read from the source now",
		about:    "It reads one byte of each file. The exit code is 1 if a file is gone, archived or denied, even if it is still cached.",
		examples: []string{"goosefs snapshot verify v3"},
		min:      1, max: 1, fails: exitProblems,
		run: withSnapshot(verifySnapshot),
	}
}

func verifySnapshot(ctx context.Context, s *session, c clientCluster, one snapshot) error {
	found, err := c.VerifySnapshot(ctx, one.Name)
	if err != nil {
		return err
	}
	for _, f := range found.GetFirst() {
		state, why := "gone", ""
		if f.GetRefusal() != "" {
			state, why = "refused", ": "+cmdline.OneLine(f.GetRefusal())
		}
		if f.GetCached() {
			state = "only cached"
		}
		s.printf("%-12s %s%s\n", state, s.name(f.GetPath()), why)
	}
	if why := found.GetUnversioned(); why != "" {
		s.printf("Later changes of the source may take files away: %s\n", cmdline.OneLine(why))
	}
	if found.GetGone() > 0 {
		return faultf("verify", one.At, syscall.ESTALE, "The source lacks %d of the %d files of %s; %d of them are still cached",
			found.GetGone(), found.GetFiles(), one.Name, found.GetCached())
	}
	return s.sayf("The source has all %d files of %s\n", found.GetFiles(), one.Name)
}

func pinFlag() cli.Flag {
	return toggle("pin", "load all its files into the cache, and keep them there")
}

func imageFlag() cli.Flag { return toggle("image", "also make its image: see goosefs snapshot image") }

func snapshotDiffVerb() verb {
	return verb{
		name: "diff", args: "[--json] <name> <other name>",
		summary:  "list what differs between two snapshots",
		about:    "Each line has + for a path that only the second has, - for one that only the first has, or M for one whose content, type, mode or owner differs.",
		examples: []string{"goosefs snapshot diff v2 v3"},
		flags:    onlyJSON,
		min:      2, max: 2,
		run: withSnapshot(diffSnapshots),
	}
}

// compared is what diff compares of an entry.
type compared struct {
	content, owner, group string
	mode                  uint32
}

// contentOf is equal for entries of one type with the same bytes or target. Of an object's version only length and ETag count, not its id.
// It is empty for a file that no source has.
func contentOf(i client.Info) string {
	switch {
	case i.Dir:
		return "directory"
	case i.Symlink != "":
		return "link " + i.Symlink
	case i.Length == 0 && i.Completed:
		return "empty"
	}
	_, version, _ := strings.Cut(i.Fingerprint, " CONTENT_HASH|")
	return frozen.WithoutVersionID(strings.TrimSuffix(version, " "))
}

func diffSnapshots(ctx context.Context, s *session, c clientCluster, first snapshot) error {
	second, err := completeSnapshot(ctx, c, s.arg(1))
	if err != nil {
		return err
	}
	each := func(one snapshot, do func(string, compared)) error {
		return visit(ctx, c, one.At, client.StatOptions{}, func(i client.Info) {
			do(i.Path[len(one.At)+1:], compared{contentOf(i), i.Owner, i.Group, i.Mode})
		})
	}
	before, changes := map[string]compared{}, map[string]string{}
	if err := each(first, func(p string, was compared) { before[p] = was }); err != nil {
		return err
	}
	err = each(second, func(p string, is compared) {
		if was, had := before[p]; !had {
			changes[p] = "added"
		} else if was != is {
			changes[p] = "modified"
		}
		delete(before, p)
	})
	for p := range before {
		changes[p] = "removed"
	}
	signs := map[string]string{"added": "+", "removed": "-", "modified": "M"}
	for _, p := range slices.Sorted(maps.Keys(changes)) {
		switch {
		case err != nil:
			return err
		case s.wantsJSON():
			err = s.json(map[string]string{"change": changes[p], "path": p})
		default:
			err = s.printf("%s %s\n", signs[changes[p]], s.name(p))
		}
	}
	return err
}

// snapshotPath is the path that a snapshot command is about. Without a cluster, the command uses the private one of the mount that the
// path is in, or a temporary one for a URI. The snapshot then is its stored list, and that cluster has it only while the command runs.
type snapshotPath struct {
	path   string
	source string // the root of such a private cluster; empty in a real one
}

func (p snapshotPath) shown(inner string) string {
	if p.source == "" {
		return inner
	}
	return strings.TrimSuffix(strings.TrimSuffix(p.source, "/")+inner, "/")
}

// atSnapshotPath runs do in the cluster of the argument with an index. The command's other argument is a snapshot's name.
func atSnapshotPath(ctx context.Context, s *session, command string, index int, do func(cluster, snapshotPath) error) (err error) {
	at, err := frozen.SnapshotPath(s.arg(1 - index))
	if err != nil {
		return usagef("%v", err)
	}
	if err := s.redirect(ctx, command); err != nil {
		return err
	}
	p := snapshotPath{source: s.mount.Source}
	p.path, err = cleanPath(s.arg(index))
	byURI := err != nil && strings.Contains(s.arg(index), "://") && command != "import" && s.env.mounts.Serve != nil
	switch {
	case (byURI || p.source != "") && (s.flags.Bool("pin") || s.flags.Bool("image")):
		return usagef("--pin and --image need a cluster")
	case byURI && s.flags.IsSet("to"):
		return usagef("--to needs a cluster or a mount")
	case byURI:
		folder, stop, failed := s.env.mounts.Serve(ctx, s.arg(index))
		if failed != nil {
			return failed
		}
		defer func() { err = cmp.Or(err, stop()) }()
		s.env, s.loaded, p = s.env.inFolder(folder), nil, snapshotPath{"/", secrets.MaskURI(s.arg(index))}
	case err != nil:
		return err
	}
	c, err := s.cluster()
	if err != nil {
		return err
	}
	if s.mount.Point == "" {
		return do(c, p)
	}
	return inMount(ctx, s, c, command, at, func() error { return do(c, p) })
}

// inMount runs a command in the cluster of a mount, and leaves that as it was. at is where the command's snapshot appears.
func inMount(ctx context.Context, s *session, c cluster, command, at string, do func() error) (err error) {
	tidying := context.WithoutCancel(ctx)
	if s.mount.ReadOnly {
		shown, failed := snapshotsOf(ctx, c)
		switch {
		case failed != nil:
			return failed
		case len(shown) > 0:
			return faultf(command, s.mount.Point, syscall.EINVAL, "%s shows a snapshot: name the source, or a mount of it", s.mount.Point)
		case command == "restore":
			return faultf(command, s.mount.Point, syscall.EROFS, "%s is read-only: name the source, or mount it with -o rw", s.mount.Point)
		}
		// The list has to be written. The kernel goes on refusing the writes of programs.
		if err := c.UpdateMount(ctx, "/", client.MountOptions{}); err != nil {
			return err
		}
		defer func() { err = cmp.Or(err, c.UpdateMount(tidying, "/", client.MountOptions{ReadOnly: true})) }()
	}
	if err := dropSnapshot(ctx, c, at); err != nil { // of a command that was killed
		return err
	}
	return cmp.Or(do(), dropSnapshot(tidying, c, at))
}

// dropSnapshot removes a snapshot if it is there, and their directory if it was the last.
func dropSnapshot(ctx context.Context, c cluster, at string) error {
	for _, p := range []string{at, frozen.SnapshotDir} {
		_, found, err := stateAt(ctx, c, p)
		if found {
			err = c.Unmount(ctx, p)
		}
		if err != nil && !errors.Is(err, syscall.EBUSY) {
			return err
		}
	}
	return nil
}

// importNearest imports the list of a name from the nearest directory, at or above a path, that has one.
func importNearest(ctx context.Context, c clientCluster, p, name string) error {
	for ; ; p = path.Dir(p) {
		_, err := c.CreateSnapshot(ctx, p, name, client.SnapshotOptions{Stored: true})
		if p == "/" || !isNotExist(err) && !errors.Is(err, syscall.ENOTDIR) {
			return err
		}
	}
}

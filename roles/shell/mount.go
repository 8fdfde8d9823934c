package shell

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path"
	"slices"
	"strings"
	"syscall"
	"unicode/utf8"

	"goosefs/internal/client"
	"goosefs/internal/conf"
	"goosefs/internal/secrets"
	"goosefs/roles/cmdline"
	"goosefs/roles/doctor"
	"goosefs/ufs"

	"github.com/urfave/cli/v2"
)

func mountVerb() verb {
	return verb{
		name: "mount", args: "[--readonly] [--shared] [--option <key=val>] <path> <ufsURI>",
		summary: "mount an under file system at a path, or list what is mounted",
		about:   "Without arguments it lists the mounts. Option values that look secret are shown as ******. After a mount it names the workers that cannot read the source.",
		examples: []string{"goosefs fs mount", "goosefs fs mount --readonly /hbase https://mirrors.tuna.tsinghua.edu.cn/apache/hbase/stable/",
			"goosefs fs mount --endpoint-url http://store:9000 --store-credentials /data s3://bucket/prefix",
			"goosefs fs mount --option goosefs.underfs.web.connnection.timeout=10s /data http://example.org/data/"},
		flags: func() []cli.Flag {
			return append([]cli.Flag{
				jsonFlag(),
				toggle("readonly", "mount read-only"),
				toggle("shared", "let all users of the cluster access it"),
				&cli.GenericFlag{Name: "option", Usage: "a property of this mount, `key=val`; may be repeated", Value: options{}},
			}, sourceFlags()...)
		},
		lookup: func(e env) string { return e.mountOptions },
		max:    2,
		run:    runMount,
	}
}

func runMount(ctx context.Context, s *session) error {
	if s.flags.NArg() == 1 {
		return usagef("Command mount takes 0 or 2 arguments, not 1")
	}
	c, err := s.cluster()
	if err != nil {
		return err
	}
	if s.flags.NArg() == 0 {
		mounts, err := c.Mounts(ctx)
		if err != nil {
			return err
		}
		if !s.wantsJSON() {
			printMounts(s, mounts)
			return nil
		}
		for _, m := range mounts {
			if err := s.json(jsonOfMount(m)); err != nil {
				return err
			}
		}
		return nil
	}
	at, err := cleanPath(s.arg(0))
	if err != nil && strings.HasPrefix(s.arg(1), "/") {
		return usagef("the path comes first: goosefs fs mount %s %s", s.arg(1), secrets.MaskURI(s.arg(0)))
	}
	if err != nil {
		return err
	}
	given, err := sourceOptions(ctx, s, s.arg(1))
	if err != nil {
		return err
	}
	if s.flags.Bool("store-credentials") {
		maps.DeleteFunc(given, func(_, value string) bool { return value == "" })
	}
	o := client.MountOptions{ReadOnly: s.flags.Bool("readonly"), Shared: s.flags.Bool("shared"), Options: given}
	if err := c.Mount(ctx, at, s.arg(1), o); err != nil {
		return mountRemedy(err, at, s.arg(1))
	}
	defer warnOfWorkers(ctx, s, c, at)
	return s.sayf("Mounted %s at %s\n", s.name(secrets.MaskURI(s.arg(1))), s.name(at))
}

// mountRemedy adds to an error what to do about it.
func mountRemedy(err error, at, ufs string) error {
	var failed *fs.PathError
	errors.As(err, &failed)
	if errnoOf(err) != syscall.ENOENT {
		return err
	}
	switch {
	case failed != nil && failed.Path == path.Dir(at):
		return fmt.Errorf("%w Make it: goosefs fs mkdir %s", err, failed.Path)
	case strings.HasPrefix(ufs, "/"):
		return fmt.Errorf("%w; the folder must be on the hosts of masters and workers", err)
	}
	return err
}

// printMounts prints the mount table. Fluid takes the third word of a line for the path.
func printMounts(s *session, mounts []client.MountPoint) {
	var widestUFS, widestPath int
	for i := range mounts {
		mounts[i].UFS = s.name(secrets.MaskURI(mounts[i].UFS))
		mounts[i].Path = s.name(mounts[i].Path)
		widestUFS, widestPath = max(widestUFS, utf8.RuneCountInString(mounts[i].UFS)), max(widestPath, utf8.RuneCountInString(mounts[i].Path))
	}
	no := func(yes bool) string {
		if yes {
			return ""
		}
		return "not "
	}
	for _, m := range mounts {
		s.printf("%-*s  on  %-*s  (%s, capacity=%s, used=%s, %sread-only, %sshared, properties=%s)\n", widestUFS, m.UFS, widestPath, m.Path,
			m.Type, cmdline.HumanSize(m.Capacity), cmdline.HumanSize(m.Used), no(m.ReadOnly), no(m.Shared), propertiesText(m.Options))
	}
}

// propertiesText is {k=v, l=w}, with secrets masked.
func propertiesText(properties map[string]string) string {
	var pairs []string
	for _, name := range slices.Sorted(maps.Keys(properties)) {
		value := properties[name]
		if conf.IsSecret(name) {
			value = "******"
		}
		pairs = append(pairs, name+"="+cmdline.OneLine(value))
	}
	return "{" + strings.Join(pairs, ", ") + "}"
}

// options gathers --option key=val.
type options map[string]string

// Set takes the first = for the end of the key: values have more of them.
func (o options) Set(pair string) error {
	key, value, ok := strings.Cut(pair, "=")
	if !ok || key == "" {
		return errors.New("it is not key=val")
	}
	o[key] = value
	return nil
}

// String is empty, as the default is.
func (o options) String() string { return "" }

// sourceFlags are those that fs mount and fs updateMount share with goosefs mount.
func sourceFlags() []cli.Flag {
	return []cli.Flag{
		&cli.StringFlag{Name: "endpoint-url", Usage: "the `URL` of the store"},
		&cli.StringFlag{Name: "region", Usage: "the `region` of the bucket"},
		&cli.StringFlag{Name: "profile", Usage: "take keys and settings from this `profile` in ~/.aws: yours with --store-credentials, else that of masters and workers"},
		toggle("store-credentials", "store your S3 keys, from the AWS_* variables or ~/.aws, in the cluster, so that its hosts need none"),
	}
}

// sourceOptions returns the options that the flags give a source. An empty value stands for one that it must not have.
func sourceOptions(ctx context.Context, s *session, uri string) (map[string]string, error) {
	all := map[string]string{}
	for _, flag := range []string{"endpoint-url", "region", "profile"} {
		if !s.flags.IsSet(flag) {
			continue
		}
		more, _, err := ufs.ExpandShortOptions(uri, strings.TrimSuffix(flag, "-url"), s.flags.String(flag))
		if err != nil {
			return nil, usagef("--%s: %v", flag, err)
		}
		maps.Copy(all, more)
	}
	given, _ := s.flags.Generic("option").(options)
	maps.Copy(all, given)
	if !s.flags.Bool("store-credentials") {
		return all, nil
	}
	if ufs.SchemeOf(uri) != "s3" || s.env.withCredentials == nil {
		return nil, usagef("--store-credentials is for s3:// sources; give the credentials of others by --option")
	}
	all, temporary, err := s.env.withCredentials(ctx, all)
	if err != nil {
		return nil, fmt.Errorf("--store-credentials: %w", err)
	}
	if temporary {
		fmt.Fprintln(s.errOut, "warning: these keys are temporary; before they expire, run goosefs fs updateMount --store-credentials")
	}
	return all, nil
}

// warnOfWorkers names the workers that cannot read the source at a path. Others serve their reads, so the mount stands.
func warnOfWorkers(ctx context.Context, s *session, c cluster, at string) {
	actual, ok := c.(clientCluster)
	if !ok {
		return
	}
	faults, _ := actual.ProbeSource(ctx, at) // doctor reports a leader that does not answer
	for _, f := range faults {
		fmt.Fprintf(s.errOut, "warning: %s\n    %s\n", cmdline.OneLine(f.Problem), cmdline.OneLine(f.Remedy))
	}
}

func updateMountVerb() verb {
	return verb{
		name: "updateMount", args: "[--readonly] [--shared] [--option <key=val>] <path>",
		summary: "change the settings of a mount, such as its credentials, while it is used",
		about: "Settings that are not given do not change. --readonly=false and --shared=false turn them off, and key= removes an option. " +
			"What is cached stays. Nothing changes if the under file system cannot be read with the new settings.",
		examples: []string{"goosefs fs updateMount --option fs.cosn.userinfo.secretId=x --option fs.cosn.userinfo.secretKey=y /data"},
		flags: func() []cli.Flag {
			return append([]cli.Flag{
				toggle("readonly", "mount read-only"),
				toggle("shared", "let all users of the cluster access it"),
				&cli.GenericFlag{Name: "option", Usage: "a property of this mount, `key=val`; may be repeated", Value: options{}},
			}, sourceFlags()...)
		},
		min: 1, max: 1,
		run: runUpdateMount,
	}
}

func runUpdateMount(ctx context.Context, s *session) error {
	path, err := cleanPath(s.arg(0))
	if err != nil {
		return err
	}
	if !slices.ContainsFunc([]string{"option", "readonly", "shared", "endpoint-url", "region", "profile", "store-credentials"}, s.flags.IsSet) {
		return usagef("no change is given: use --readonly, --shared or --option")
	}
	c, err := s.cluster()
	if err != nil {
		return err
	}
	mounts, err := c.Mounts(ctx)
	if err != nil {
		return err
	}
	i := slices.IndexFunc(mounts, func(m client.MountPoint) bool { return m.Path == path })
	if i < 0 {
		return &exit{code: exitFailure, text: s.name(path) + " is not a mount point"}
	}
	given, err := sourceOptions(ctx, s, mounts[i].UFS)
	if err != nil {
		return err
	}
	// The masters put secret values back where this has ******.
	o := client.MountOptions{ReadOnly: mounts[i].ReadOnly, Shared: mounts[i].Shared, Options: map[string]string{}}
	maps.Copy(o.Options, mounts[i].Options)
	maps.Copy(o.Options, given)
	maps.DeleteFunc(o.Options, func(_, value string) bool { return value == "" })
	for flag, to := range map[string]*bool{"readonly": &o.ReadOnly, "shared": &o.Shared} {
		if s.flags.IsSet(flag) {
			*to = s.flags.Bool(flag)
		}
	}
	if err := c.UpdateMount(ctx, path, o); err != nil {
		return err
	}
	return s.sayf("Updated mount point options at %s\n", s.name(path))
}

const aboutPending = "It waits until the under file system has the pending changes, and refuses if they are parked or keep failing. " +
	"It also refuses while files are only in the cache, as with MUST_CACHE; to save them first: goosefs fs persist"

func discardFlag() []cli.Flag {
	return []cli.Flag{toggle("discard", "do not wait: drop the pending changes and the files that are only cached, which are lost")}
}

func unmountVerb() verb {
	return verb{
		name: "unmount", aliases: []string{"umount"}, args: "[--discard] <path>",
		summary:  "remove a mount; the files stay in the under file system",
		about:    aboutPending,
		examples: []string{"goosefs fs unmount /hbase"},
		flags:    discardFlag,
		min:      1, max: 1,
		run: func(ctx context.Context, s *session) error {
			return s.each(ctx, 0, func(path string) error {
				if err := removeMount(ctx, s, s.opened, path, func() error { return s.opened.Unmount(ctx, path) }); err != nil {
					return err
				}
				return s.sayf("Unmounted %s\n", s.name(path))
			})
		},
	}
}

// removeMount calls remove when the pending changes of the mount at path are stored. With --discard it drops them and the mount.
func removeMount(ctx context.Context, s *session, c cluster, path string, remove func() error) error {
	if s.flags.Bool("discard") {
		return discardMount(ctx, s, c, path)
	}
	// If the question fails, the master's answer to remove says why, or refuses.
	b, _ := c.Backlog(ctx, path, 0)
	if slices.ContainsFunc(b.Mounts, func(m client.MountBacklog) bool { return m.Path == path }) {
		_, err := s.drain(ctx, c, path, s.env.failingFor)
		if _, stuck := errors.AsType[*client.StuckError](err); stuck {
			return faultf("unmount", path, syscall.EBUSY, "%s; or add --discard to remove the mount and lose these changes", err)
		}
		if err != nil {
			return err
		}
	}
	if err := checkNothingCacheOnly(ctx, c, path); err != nil {
		return err
	}
	err := remove()
	if errors.Is(err, syscall.EBUSY) && !strings.Contains(err.Error(), "--discard") {
		if b, _ := c.Backlog(ctx, path, 0); len(b.Mounts) > 0 && b.Mounts[0].Path == path {
			return faultf("unmount", path, syscall.EBUSY, "%s; stop the programs that write there, or add --discard to remove the mount and lose its pending changes", err)
		}
	}
	return err
}

// checkNothingCacheOnly refuses the removal of a mount that has the only copy of a file.
func checkNothingCacheOnly(ctx context.Context, c cluster, path string) error {
	if info, err := c.Stat(ctx, path, client.StatOptions{MaxAge: -1}); err != nil || !info.MountPoint || path == "/" {
		return nil // the removal says why it fails
	}
	lacking, err := c.Unstored(ctx, path)
	if kinds := doctor.CacheOnlyFiles(lacking); len(kinds) > 0 {
		return faultf("unmount", path, syscall.EBUSY, "Cannot unmount %s: %s; or add --discard to lose them", path, kinds[0])
	}
	return err
}

func discardMount(ctx context.Context, s *session, c cluster, path string) error {
	before, _ := c.Backlog(ctx, path, mostChanges) // it only gives the names
	changes, bytes, err := c.DiscardMount(ctx, path)
	if err != nil || changes == 0 {
		return err
	}
	s.printf("Discarded %s, which the under file system never got:\n", cmdline.Changes(changes, bytes))
	printLogged(s, before.Changes, changes)
	return nil
}

func ufsVerb() verb {
	return verb{
		name: "ufs", args: "--mode noAccess|readOnly|readWrite <ufsPath>",
		summary: "let an under file system be written, only be read, or not be used at all, through all mounts of it",
		about: "noAccess is for maintenance: masters and workers ask the under file system for nothing. What is cached stays readable. " +
			"The mode holds until it is set again, also for another leader.",
		examples: []string{"goosefs fsadmin ufs --mode noAccess cosn://example-1250000000/"},
		flags: func() []cli.Flag {
			return []cli.Flag{&cli.StringFlag{Name: "mode", Usage: "noAccess, readOnly or readWrite"}}
		},
		min: 1, max: 1,
		run: func(ctx context.Context, s *session) error {
			modes := map[string]client.UFSMode{"noAccess": client.UFSNoAccess, "readOnly": client.UFSReadOnly, "readWrite": client.UFSReadWrite}
			if s.flags.String("mode") == "" {
				return usagef("--mode is missing")
			}
			mode, err := choose(s, "mode", modes)
			if err != nil {
				return err
			}
			c, err := s.cluster()
			if err != nil {
				return err
			}
			if err := c.SetUFSMode(ctx, s.arg(0), mode); err != nil {
				return err
			}
			return s.printf("Ufs mode updated: %s is %s\n", s.name(secrets.MaskURI(s.arg(0))), s.flags.String("mode"))
		},
	}
}

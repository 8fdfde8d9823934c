package roles

import (
	"fmt"
	"strings"

	"goosefs/roles/mount"

	"github.com/urfave/cli/v2"
)

// optionFlag is a flag of goosefs mount that stands for an option of -o. Most have the names that mount-s3 and rclone use.
type optionFlag struct {
	names     []string
	option    string // ends in = if the flag takes a value; empty: the flag asks for what is always so
	usage     string // empty: the help does not list it
	byDefault string
	instead   string // if set, the flag is refused with this remedy
}

func optionFlags() []optionFlag {
	return []optionFlag{
		{names: []string{"cache", "cache-dir"}, option: "cache=", byDefault: "~/.cache/goosefs, for root /var/cache/goosefs", usage: "keep cache, state and log in a folder below `DIR`"},
		{names: []string{"size"}, option: "size=", byDefault: "half of the free space, 100G at most", usage: "the `SIZE` of the cache"},
		{names: []string{"refresh"}, option: "refresh=", byDefault: "1m", usage: "changes in the source show within this `TIME`; never: the source does not change"},
		{names: []string{"snapshot"}, option: "snapshot=", usage: "show the source as the snapshot `NAME` has it, whose list is stored there"},
		{names: []string{"at"}, option: "at=", usage: "show a bucket with versioning as it was at this `TIME`, such as '2h ago' or 2026-12-28T09:00Z"},
		{names: []string{"endpoint-url", "s3-endpoint"}, option: "endpoint=", usage: "the `URL` of the store"},
		{names: []string{"region", "s3-region"}, option: "region=", usage: "the `REGION` of the bucket"},
		{names: []string{"profile", "s3-profile"}, option: "profile=", usage: "take keys and settings from this `PROFILE` in ~/.aws"},
		{names: []string{"no-sign-request"}, option: "no_sign_request", usage: "read a public bucket without keys"},
		{names: []string{"allow-other"}, option: "allow_other", usage: "let other users in"},
		{names: []string{"write-through"}, option: "write_through", usage: "allow writes, and make fsync and close wait until the source has the file"},
		{names: []string{"read-only"}, option: "ro", usage: "refuse writes, which is the default"},

		{names: []string{"force-path-style"}, option: "force_path_style"},
		{names: []string{"uid"}, option: "uid="},
		{names: []string{"gid"}, option: "gid="},
		{names: []string{"umask"}, option: "umask="},
		{names: []string{"vfs-cache-max-size"}, option: "size="},
		{names: []string{"dir-cache-time"}, option: "refresh="},
		{names: []string{"daemon"}},

		{names: []string{"allow-delete", "allow-overwrite"}, instead: "-o rw allows all changes"},
		{names: []string{"prefix"}, option: "=", instead: "write the prefix in the source, as in s3://bucket/prefix"},
		{names: []string{"max-cache-size"}, option: "=", instead: "use --size, with a unit, such as 100G"},
		{names: []string{"metadata-ttl"}, option: "=", instead: "use --refresh, with a unit, such as 60s"},
		{names: []string{"vfs-cache-mode"}, option: "=", instead: "reads and writes are always cached; -o rw allows writes"},
	}
}

func (f optionFlag) takesValue() bool { return strings.HasSuffix(f.option, "=") }

func (f optionFlag) flag() cli.Flag {
	if f.takesValue() {
		return &cli.StringFlag{Name: f.names[0], Aliases: f.names[1:], Usage: f.usage, DefaultText: f.byDefault, Hidden: f.usage == ""}
	}
	return &cli.BoolFlag{Name: f.names[0], Aliases: f.names[1:], Usage: f.usage, DisableDefaultText: true, Hidden: f.usage == ""}
}

// requestFlags are those that goosefs mount and goosefs run have in common.
func requestFlags() (flags []cli.Flag) {
	for _, f := range optionFlags() {
		flags = append(flags, f.flag())
	}
	return append(flags, &cli.StringSliceFlag{Name: "o", Usage: "`OPTIONS`, separated by commas"})
}

func mountFlags() []cli.Flag {
	return append(requestFlags(),
		&cli.BoolFlag{Name: "foreground", Aliases: []string{"f"}, DisableDefaultText: true, Usage: "serve until Ctrl-C or an unmount, and log to stderr"},
		&cli.BoolFlag{Name: "sloppy", Hidden: true}, // of mount(8)
		&cli.BoolFlag{Name: "fake", Hidden: true},
	)
}

// optionLists returns the lists of -o, followed by the options that the flags stand for. So flags take precedence.
func optionLists(c *cli.Context) ([]string, error) {
	lists := c.StringSlice("o")
	for _, f := range optionFlags() {
		switch name := f.names[0]; {
		case !c.IsSet(name):
		case f.instead != "":
			return nil, fmt.Errorf("--%s is not supported: %s", strings.Join(f.names, " or --"), f.instead)
		case f.takesValue():
			lists = append(lists, mount.Escape(f.option+c.String(name)))
		case c.Bool(name):
			lists = append(lists, f.option)
		}
	}
	return lists, nil
}

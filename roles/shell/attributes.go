package shell

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"goosefs/internal/client"
	"goosefs/internal/conf"
	"goosefs/internal/wire"

	"github.com/docker/go-units"
	"github.com/urfave/cli/v2"
)

func recursiveFlag() []cli.Flag { return []cli.Flag{toggle("R", "change everything below it, too")} }

func chmodVerb() verb {
	return verb{
		name: "chmod", args: "[-R] <mode> <path> ...",
		summary:  "change the permission bits of files and directories",
		about:    "The mode is octal, such as 755 or 1777, or symbolic, such as u=rwx,go=rx, a+r or +t. The under file system keeps its own.",
		examples: []string{"goosefs fs chmod 755 /data", "goosefs fs chmod -R go-w /data"},
		flags:    recursiveFlag,
		min:      2, max: -1,
		run: runChmod,
	}
}

func runChmod(ctx context.Context, s *session) error {
	if _, err := changeMode(s.arg(0), 0, false); err != nil {
		return err
	}
	absolute := strings.Trim(s.arg(0), "01234567") == ""
	o, err := s.fresh(false)
	if err != nil {
		return err
	}
	c, err := s.cluster()
	if err != nil {
		return err
	}
	set := func(ctx context.Context, i client.Info, recursive bool) error {
		mode, err := changeMode(s.arg(0), i.Mode, i.Dir)
		if err != nil {
			return err
		}
		return c.SetAttributes(ctx, i.Path, client.Attributes{Mode: &mode, Recursive: recursive})
	}
	return s.each(ctx, 1, func(path string) error {
		info, err := c.Stat(ctx, path, o)
		if absolute && errnoOf(err) == syscall.EACCES { // an owner may change the mode of a file that it cannot read
			info, err = client.Info{Path: path}, nil
		}
		if err != nil {
			return err
		}
		recursive := s.flags.Bool("R") && info.Dir
		ctx := wire.WithLinkScope(ctx, path)
		if err := set(ctx, info, recursive && (absolute || info.FollowedLink != "")); err != nil { // which the masters refuse for a link
			return err
		}
		if recursive && !absolute { // each has bits of its own to begin with
			for below, err := range ownTree(ctx, c, path, o) {
				if err == nil && below.Symlink == "" && below.FollowedLink == "" {
					err = set(ctx, below, false)
				}
				if err != nil {
					return err
				}
			}
		}
		mode, _ := changeMode(s.arg(0), info.Mode, info.Dir)
		return s.sayf("Changed permission of %s to %s\n", s.name(path), strconv.FormatUint(uint64(mode), 8))
	})
}

// changeMode reads a mode as chmod does: 755, u=rwx,go=rx, a+r, go-w, +X.
func changeMode(text string, old uint32, dir bool) (uint32, error) {
	wrong := usagef("invalid mode %q; e.g. 755, u=rwx,go=rx or a+r", text)
	if n, err := strconv.ParseUint(text, 8, 32); err == nil {
		if n > 0o1777 {
			return 0, wrong
		}
		return uint32(n), nil
	}
	mode := old
	for _, clause := range strings.Split(text, ",") {
		at := strings.IndexAny(clause, "=+-")
		if at < 0 {
			return 0, wrong
		}
		classes := uint32(0)
		for _, who := range clause[:at] {
			class, ok := map[rune]uint32{'u': 0o700, 'g': 0o070, 'o': 0o1007, 'a': 0o1777}[who]
			if !ok {
				return 0, wrong
			}
			classes |= class
		}
		if at == 0 {
			classes = 0o1777
		}
		bits := uint32(0)
		for _, right := range clause[at+1:] {
			switch right {
			case 'r':
				bits |= 0o444
			case 'w':
				bits |= 0o222
			case 'x':
				bits |= 0o111
			case 't':
				bits |= 0o1000
			case 'X':
				if dir || old&0o111 != 0 {
					bits |= 0o111
				}
			default:
				return 0, wrong
			}
		}
		switch bits &= classes; clause[at] {
		case '=':
			mode = mode&^classes | bits
		case '+':
			mode |= bits
		case '-':
			mode &^= bits
		}
	}
	return mode, nil
}

func chownVerb() verb {
	return verb{
		name: "chown", args: "[-R] <owner>[:<group>] <path> ...",
		summary:  "change the owner of files and directories, and their group",
		about:    "The under file system keeps its own.",
		examples: []string{"goosefs fs chown alice /data", "goosefs fs chown -R alice:staff /data"},
		flags:    recursiveFlag,
		min:      2, max: -1,
		run: func(ctx context.Context, s *session) error {
			owner, group, both := strings.Cut(s.arg(0), ":")
			if strings.HasPrefix(owner, "/") {
				return usagef("%s is a path: the owner comes first", s.name(owner))
			}
			if owner == "" || both && group == "" {
				return usagef("invalid owner %q: write OWNER or OWNER:GROUP", s.arg(0))
			}
			a := client.Attributes{Owner: &owner}
			if both {
				a.Group = &group
				return setAttributes(ctx, s, a, "owner:group", owner+":"+group)
			}
			return setAttributes(ctx, s, a, "owner", owner)
		},
	}
}

func chgrpVerb() verb {
	return verb{
		name: "chgrp", args: "[-R] <group> <path> ...",
		summary:  "change the group of files and directories",
		about:    "The under file system keeps its own.",
		examples: []string{"goosefs fs chgrp -R staff /data"},
		flags:    recursiveFlag,
		min:      2, max: -1,
		run: func(ctx context.Context, s *session) error {
			group := s.arg(0)
			if group == "" {
				return usagef("the group is empty")
			}
			if strings.HasPrefix(group, "/") {
				return usagef("%s is a path: the group comes first", s.name(group))
			}
			return setAttributes(ctx, s, client.Attributes{Group: &group}, "group", group)
		},
	}
}

// setAttributes changes all paths behind the first argument, and says so of each.
func setAttributes(ctx context.Context, s *session, a client.Attributes, what, to string) error {
	a.Recursive = s.flags.Bool("R")
	c, err := s.cluster()
	if err != nil {
		return err
	}
	return s.each(ctx, 1, func(path string) error {
		if err := c.SetAttributes(wire.WithLinkScope(ctx, path), path, a); err != nil {
			return err
		}
		return s.sayf("Changed %s of %s to %s\n", what, s.name(path), s.name(to))
	})
}

func setTTLVerb() verb {
	return verb{
		name: "setTtl", args: "[--action free|delete|delete_only_goosefs] <path> <time to live>",
		summary: "set how long files live, counted from when they were created or changed",
		about: "The time is in milliseconds, or has a unit: 90s, 12h, 7d. It holds for a file, or for all files below a directory; directories stay. " +
			"The leader checks at an interval (goosefs.master.ttl.checker.interval).\n\n" +
			"free, the default, drops what is cached of them, once: the under file system keeps them. delete removes them from the under file system, too. " +
			"delete_only_goosefs removes them from the namespace and the cache.",
		examples: []string{"goosefs fs setTtl /data/tmp 7d", "goosefs fs setTtl --action delete /scratch 86400000"},
		flags:    ttlFlags,
		min:      2, max: 2,
		run: func(ctx context.Context, s *session) error {
			action, err := choose(s, "action", ttlActions())
			if err != nil {
				return err
			}
			ttl, err := parseTTL(s.arg(1))
			if err != nil {
				return err
			}
			said := fmt.Sprintf("TTL of path '%%s' was successfully set to %d milliseconds, with expiry action set to %v\n", ttl.Milliseconds(), action)
			if err := s.set(ctx, client.SettingsChange{TTL: &ttl, Action: &action}, said); err != nil {
				return err
			}
			warnOfDeletion(s, action)
			return nil
		},
	}
}

// ttlFlags are of fs setTtl and ns setTtl. Nothing is deleted that nobody asked to delete.
func ttlFlags() []cli.Flag {
	return []cli.Flag{&cli.StringFlag{Name: "action", Usage: "action when the time is over: free, delete or delete_only_goosefs", Value: "free"}}
}

// warnOfDeletion says what an action does to data that is not the cache's.
func warnOfDeletion(s *session, action client.TTLAction) {
	if action == client.TTLDelete {
		s.out.Flush()
		fmt.Fprintln(s.errOut, "Files whose time is over are deleted from the under file system, too.")
	}
}

func unsetTTLVerb() verb {
	return verb{
		name: "unsetTtl", args: "<path>",
		summary:  "let files live forever",
		examples: []string{"goosefs fs unsetTtl /data/tmp"},
		min:      1, max: 1,
		run: func(ctx context.Context, s *session) error {
			return s.set(ctx, client.SettingsChange{TTL: new(time.Duration(0))}, "TTL of file '%s' was successfully removed.\n")
		},
	}
}

func setReplicationVerb() verb {
	return verb{
		name: "setReplication", args: "[-R] [--max <n>|--min <n>] <path>",
		summary: "set how many workers keep a copy of each block",
		about: "Once a minute the leader compares this with what workers hold. They drop what is more than the maximum; -1 allows any number. " +
			"If there are fewer copies than the minimum, a job loads the path; goosefs job ls lists it. " +
			"It holds for everything below a directory, with or without -R.",
		examples: []string{"goosefs fs setReplication --max 2 -R /data", "goosefs fs setReplication --min 2 /data/hot"},
		flags: func() []cli.Flag {
			return []cli.Flag{
				toggle("R", "for everything below it, which is always so"),
				&cli.IntFlag{Name: "max", Usage: "the most copies; -1 for any number"},
				&cli.IntFlag{Name: "min", Usage: "the fewest copies; 0 if none need be kept"},
			}
		},
		min: 1, max: 1,
		run: func(ctx context.Context, s *session) error {
			most, least := s.flags.Int("max"), s.flags.Int("min")
			switch {
			case !s.flags.IsSet("max") && !s.flags.IsSet("min"):
				return usagef("use --max or --min")
			case s.flags.IsSet("max") && (most < -1 || most == 0):
				return usagef("--max: %d is not a number of copies, or -1", most)
			case least < 0:
				return usagef("--min: %d is not a number of copies", least)
			case most > 0 && least > most:
				return usagef("--min %d is more than --max %d", least, most)
			}
			said := "Changed the replication level of %s\n"
			change := client.SettingsChange{}
			if s.flags.IsSet("max") {
				change.CopiesMax = &most
				said += fmt.Sprintf("replicationMax was set to %d\n", most)
			}
			if s.flags.IsSet("min") {
				change.CopiesMin = &least
				said += fmt.Sprintf("replicationMin was set to %d\n", least)
			}
			return s.set(ctx, change, said)
		},
	}
}

func setQuotaVerb() verb {
	return verb{
		name: "setQuota", args: "<path> <size>",
		summary:  "limit how many bytes the files below a directory have together",
		about:    "A file that would exceed the quota is refused. 0 is no limit.",
		examples: []string{"goosefs fs setQuota /home/ann 200GB"},
		min:      2, max: 2,
		run: func(ctx context.Context, s *session) error {
			size, err := conf.ParseSize(s.arg(1))
			if err != nil {
				return usagef("%v", err)
			}
			said := "%s may hold " + units.BytesSize(float64(size)) + "\n"
			if size == 0 {
				said = "%s may hold any number of bytes\n"
			}
			return s.set(ctx, client.SettingsChange{Quota: &size}, said)
		},
	}
}

func pinVerb() verb {
	return verb{
		name: "pin", args: "<path> [medium ...]",
		summary: "have workers keep what they cache of a file or directory",
		about: "Workers never evict pinned files. What is not cached is not loaded: use goosefs fs load. A pin of a directory holds for all below it. " +
			"Media (MEM, SSD, HDD) are noted, and files stay on the tier that they are cached on.",
		examples: []string{"goosefs fs pin /data/hot"},
		min:      1, max: -1,
		run: func(ctx context.Context, s *session) error {
			media := s.flags.Args().Slice()[1:]
			for i, medium := range media {
				if media[i] = strings.ToUpper(medium); !slices.Contains([]string{"MEM", "SSD", "HDD"}, media[i]) {
					return usagef("there is no medium %q; use MEM, SSD or HDD", medium)
				}
			}
			return s.set(ctx, client.SettingsChange{Pinned: new(true), Media: media}, "File '%s' was successfully pinned.\n")
		},
	}
}

func unpinVerb() verb {
	return verb{
		name: "unpin", args: "<path>",
		summary:  "let workers evict a file or directory that was pinned",
		examples: []string{"goosefs fs unpin /data/hot"},
		min:      1, max: 1,
		run: func(ctx context.Context, s *session) error {
			return s.set(ctx, client.SettingsChange{Pinned: new(false)}, "File '%s' was successfully unpinned.\n")
		},
	}
}

// set changes what is set for all paths that the first argument stands for, and says so of each. said has a %s for the path; empty, it says
// nothing.
func (s *session) set(ctx context.Context, change client.SettingsChange, said string) error {
	c, err := s.cluster()
	if err != nil {
		return err
	}
	paths, err := expand(ctx, c, s.arg(0))
	if err != nil {
		return err
	}
	for _, path := range paths {
		if err := c.ChangeSettings(ctx, path, change); stops(err) {
			return err
		} else if err != nil {
			s.report(err)
			continue
		}
		if said == "" {
			continue
		}
		if err := s.sayf(said, s.name(path)); err != nil {
			return err
		}
	}
	return s.result()
}

// pinnedBelow names what keeps a path from being freed.
func pinnedBelow(settings client.PathSettings, path string) error {
	pinned := ""
	if settings.Of(path).Pinned {
		pinned = path
	}
	for _, one := range settings.List() {
		if one.GetPinned() && strings.HasPrefix(one.GetPath(), strings.TrimSuffix(path, "/")+"/") {
			pinned = one.GetPath()
		}
	}
	if pinned == "" {
		return nil
	}
	return faultf("free", pinned, syscall.EBUSY, "Cannot free file %s which is pinned. To free it all the same, add -f; to unpin it: goosefs fs unpin %s", pinned, pinned)
}

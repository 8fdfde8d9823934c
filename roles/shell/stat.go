package shell

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"strconv"
	"strings"

	"goosefs/internal/client"
	"goosefs/internal/secrets"
	"goosefs/roles/cmdline"

	"github.com/urfave/cli/v2"
)

func statVerb() verb {
	return verb{
		name: "stat", args: "[-f format] <path> ...",
		summary: "print the attributes of a file or directory",
		about: "The last line shows how a mount on this host reads the file, and why it does not read it from a worker's disk. " +
			"In a format, %N is the name, %z the size in bytes, %b the number of blocks, %u the owner, %g the group, %i the id, " +
			"%y the modification time and %Y the same in milliseconds since 1970.",
		examples: []string{"goosefs fs stat /data", "goosefs fs stat -f '%z %N' '/data/*.gz'"},
		flags: func() []cli.Flag {
			return []cli.Flag{&cli.StringFlag{Name: "f", Usage: "print this text, with the % fields replaced"}, jsonFlag()}
		},
		min: 1, max: -1,
		run: runStat,
	}
}

func runStat(ctx context.Context, s *session) error {
	o, err := s.fresh(false)
	if err != nil {
		return err
	}
	c, err := s.cluster()
	if err != nil {
		return err
	}
	settings, err := c.PathSettings(ctx)
	if err != nil {
		return err
	}
	return s.each(ctx, 0, func(path string) error {
		info, err := c.Stat(ctx, path, o)
		if err != nil {
			return err
		}
		if format := s.flags.String("f"); format != "" {
			return s.printf("%s\n", statFormat(s, info, format))
		}
		if s.wantsJSON() {
			return s.json(jsonOfFile(info, settings))
		}
		kind := "file"
		switch {
		case info.Dir:
			kind = "directory"
		case info.Symlink != "":
			kind = "symbolic link"
		}
		text := fileInfoText(info, settings)
		if s.toPerson {
			text = cmdline.OneLine(text)
		}
		s.printf("%s is a %s path.\n%s\n", s.name(info.Path), kind, text)
		switch {
		case info.Dir && info.Omitted() != "":
			s.printf("Of this directory, %s\n", cmdline.OneLine(info.Omitted()))
		case info.Dir:
		case info.Symlink != "":
			s.printf("This link leads to %s\n", s.name(info.Symlink))
		case len(info.Blocks) == 0:
			s.printf("This file does not contain any blocks.\n")
		default:
			s.printf("Containing the following blocks: \n")
			for _, b := range info.Blocks {
				s.printf("%s\n", blockText(b))
			}
			s.printf("Read on this host %s\n", readWay(ctx, s, c, info))
		}
		return nil
	})
}

// readWay tells how a mount on this host, configured as this shell is, reads a file that it does not have open yet.
func readWay(ctx context.Context, s *session, c cluster, info client.Info) string {
	const enabled, least = "goosefs.fuse.passthrough.enabled", "goosefs.fuse.passthrough.bytes.min"
	cfg, err := s.conf()
	switch {
	case err != nil:
		return "through the mount: " + err.Error()
	case !cfg.Bool(enabled):
		return "through the mount: " + enabled + " is false"
	case info.Length < cfg.Bytes(least):
		return "through the mount, cached by the kernel: the file is smaller than " + least
	}
	if err = c.Directly(ctx, info); err == nil {
		return "directly: the worker on this host holds the whole file"
	}
	var at *fs.PathError
	if errors.As(err, &at) {
		err = at.Err // the path is known
	}
	return "through the mount: " + safe(err)
}

// statFormat fills in the fields of -f. Those that a directory has not are NA.
func statFormat(s *session, i client.Info, format string) string {
	ofFile := func(n int64) string {
		if i.Dir {
			return "NA"
		}
		return strconv.FormatInt(n, 10)
	}
	return strings.NewReplacer(
		"%N", s.name(i.Name),
		"%z", ofFile(i.Length),
		"%b", ofFile(int64(len(i.Blocks))),
		"%u", i.Owner,
		"%g", i.Group,
		"%i", strconv.FormatInt(i.ID, 10),
		"%y", i.Modified.In(s.env.zone).Format("2006-01-02 15:04:05"),
		"%Y", strconv.FormatInt(i.Modified.UnixMilli(), 10),
		"%%", "%",
	).Replace(format)
}

// fileInfoText prints all of an info in GooseFS's order.
func fileInfoText(i client.Info, settings client.PathSettings) string {
	set := settings.Of(i.Path)
	ttl, action, copies := int64(-1), client.TTLDelete, int32(-1)
	if set.TTL.GetTtlMs() > 0 {
		ttl, action = set.TTL.GetTtlMs(), client.TTLAction(set.TTL.GetTtlAction())
	}
	if set.CopiesMax > 0 {
		copies = set.CopiesMax
	}
	var ids, blocks []string
	for _, b := range i.Blocks {
		ids = append(ids, strconv.FormatInt(b.ID, 10))
		blocks = append(blocks, fmt.Sprintf("FileBlockInfo{blockInfo=%s, offset=%d, ufsLocations=[]}", blockText(b), b.Offset))
	}
	fields := []struct {
		name  string
		value any
	}{
		{"fileId", i.ID},
		{"fileIdentifier", "null"},
		{"name", i.Name},
		{"path", i.Path},
		{"ufsPath", secrets.MaskURI(i.UFSPath)},
		{"length", i.Length},
		{"blockSizeBytes", i.BlockSize},
		{"creationTimeMs", i.Created.UnixMilli()},
		{"completed", i.Completed},
		{"folder", i.Dir},
		{"pinned", set.Pinned},
		{"pinnedlocation", "[" + strings.Join(set.Media, ", ") + "]"},
		{"cacheable", i.Cacheable},
		{"persisted", i.Persistence == "PERSISTED"},
		{"blockIds", "[" + strings.Join(ids, ", ") + "]"},
		{"inMemoryPercentage", memoryPercent(i)},
		{"lastModificationTimesMs", i.Modified.UnixMilli()},
		{"ttl", ttl},
		{"lastAccessTimesMs", i.Accessed.UnixMilli()},
		{"ttlAction", action},
		{"owner", i.Owner},
		{"group", i.Group},
		{"mode", i.Mode},
		{"persistenceState", i.Persistence},
		{"mountPoint", i.MountPoint},
		{"replicationMax", copies},
		{"replicationMin", set.CopiesMin},
		{"fileBlockInfos", "[" + strings.Join(blocks, ", ") + "]"},
		{"mountId", i.MountID},
		{"inGooseFSPercentage", i.Percent},
		{"ufsFingerprint", i.Fingerprint},
		{"acl", strings.Join(aclTexts(aclOf(i)), ",")},
		{"defaultAcl", strings.Join(aclTexts(i.DefaultACL), ",")},
	}
	if i.Symlink != "" {
		fields = append(fields, struct {
			name  string
			value any
		}{"symlink", i.Symlink})
	}
	var parts []string
	for _, f := range fields {
		parts = append(parts, fmt.Sprintf("%s=%v", f.name, f.value))
	}
	return "FileInfo{" + strings.Join(parts, ", ") + "}"
}

// blockText names the workers that hold bytes of the block.
func blockText(b client.Block) string {
	var at []string
	for _, l := range b.Locations {
		if l.Cached() {
			near := ""
			if l.Near {
				near = ", nearCopy=true"
			}
			at = append(at, fmt.Sprintf("BlockLocation{workerId=%d, address=WorkerNetAddress{host=%s, rpcPort=%d, dataPort=%d}, tierAlias=%s, mediumType=%s%s}",
				l.WorkerID, l.Host, l.Port, l.Port, l.Tier, l.Tier, near))
		}
	}
	return fmt.Sprintf("BlockInfo{id=%d, length=%d, locations=[%s]}", b.ID, b.Length, strings.Join(at, ", "))
}

// memoryBytes is how many bytes of a file are in blocks that a worker holds in memory, and no more than are cached.
func memoryBytes(i client.Info) int64 {
	var n int64
	for _, b := range i.Blocks {
		for _, l := range b.Locations {
			if l.Tier == "MEM" {
				n += b.Length
				break
			}
		}
	}
	return min(n, cachedBytes(i))
}

// cachedBytes is how many bytes of a file are cached, by their percentage: this is all that the masters tell.
func cachedBytes(i client.Info) int64 {
	if i.Dir {
		return 0
	}
	return i.Length/100*int64(i.Percent) + i.Length%100*int64(i.Percent)/100
}

// memoryPercent of an empty file is what is cached of it.
func memoryPercent(i client.Info) int {
	if i.Length == 0 || i.Dir {
		return i.Percent
	}
	return int(percent(memoryBytes(i), i.Length))
}

func testVerb() verb {
	return verb{
		name: "test", args: "-d|-f|-e|-s|-z <path>",
		summary:  "exit with 0 if the path passes the test, else with 1",
		examples: []string{"goosefs fs test -e /data/_SUCCESS && echo there"},
		flags: func() []cli.Flag {
			return []cli.Flag{
				toggle("d", "a directory"),
				toggle("f", "a file"),
				toggle("e", "the path exists"),
				toggle("s", "a file or directory that is not empty"),
				toggle("z", "an empty file"),
			}
		},
		min: 1, max: 1, fails: 1,
		run: runTest,
	}
}

func runTest(ctx context.Context, s *session) error {
	var asked []string
	for _, name := range []string{"d", "f", "e", "s", "z"} {
		if s.flags.Bool(name) {
			asked = append(asked, name)
		}
	}
	if len(asked) != 1 {
		return usagef("Command test takes one of -d, -f, -e, -s, -z, not %d", len(asked))
	}
	c, err := s.cluster()
	if err != nil {
		return err
	}
	path, err := cleanPath(s.arg(0))
	if err != nil {
		return err
	}
	no := &exit{code: 1}
	info, err := c.Stat(ctx, path, client.StatOptions{})
	if isNotExist(err) {
		return no
	}
	if err != nil {
		return err
	}
	yes, err := is(ctx, c, info, asked[0])
	if err != nil {
		return err
	}
	if !yes {
		return no
	}
	return nil
}

// is answers one flag of test.
func is(ctx context.Context, c cluster, info client.Info, flag string) (bool, error) {
	switch flag {
	case "d":
		return info.Dir, nil
	case "f":
		return !info.Dir && info.Symlink == "", nil
	case "z":
		return !info.Dir && info.Length == 0, nil
	case "s":
		if !info.Dir {
			return info.Length > 0, nil
		}
		for _, err := range c.List(ctx, info.Path, client.StatOptions{}) {
			return err == nil, err
		}
		return false, nil
	}
	return true, nil
}

func locationVerb() verb {
	return verb{
		name: "location", args: "<path> ...",
		summary:  "print the workers that hold bytes of files",
		examples: []string{"goosefs fs location /data/hbase-2.6.4-bin.tar.gz"},
		flags:    onlyJSON,
		min:      1, max: -1,
		run: func(ctx context.Context, s *session) error {
			c, err := s.cluster()
			if err != nil {
				return err
			}
			return s.each(ctx, 0, func(path string) error {
				info, err := c.Stat(ctx, path, client.StatOptions{})
				if err != nil {
					return err
				}
				if info.Dir {
					return mustBeFile("location", path)
				}
				if s.wantsJSON() {
					return s.json(map[string]any{"path": info.Path, "id": info.ID, "workers": append([]string{}, hosts(info)...)})
				}
				s.printf("%s with file id %d is on nodes: \n", s.name(info.Path), info.ID)
				for _, host := range hosts(info) {
					s.printf("%s\n", host)
				}
				return nil
			})
		},
	}
}

// hosts are those that hold bytes of a file, each once, in the order of the blocks.
func hosts(i client.Info) []string {
	var list []string
	seen := map[string]bool{}
	for _, b := range i.Blocks {
		for _, l := range b.Locations {
			if l.Cached() && !seen[l.Host] {
				seen[l.Host] = true
				list = append(list, l.Host)
			}
		}
	}
	return list
}

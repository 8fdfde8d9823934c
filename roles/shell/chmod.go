package shell

import (
	"context"
	"strconv"
	"strings"
	"syscall"

	"goosefs/internal/client"
	"goosefs/internal/wire"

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

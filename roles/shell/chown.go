package shell

import (
	"context"
	"strings"

	"goosefs/internal/client"
	"goosefs/internal/wire"
)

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
				return s.setAttributes(ctx, a, "owner:group", owner+":"+group)
			}
			return s.setAttributes(ctx, a, "owner", owner)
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
			return s.setAttributes(ctx, client.Attributes{Group: &group}, "group", group)
		},
	}
}

// setAttributes changes all paths behind the first argument, and says so of each.
func (s *session) setAttributes(ctx context.Context, a client.Attributes, what, to string) error {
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

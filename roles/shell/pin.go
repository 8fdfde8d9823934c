package shell

import (
	"context"
	"slices"
	"strings"
	"syscall"

	"goosefs/internal/client"
)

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

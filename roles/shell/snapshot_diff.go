package shell

import (
	"context"
	"maps"
	"slices"
	"strings"

	"goosefs/internal/client"
	"goosefs/ufs/frozen"
)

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

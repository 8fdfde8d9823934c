package shell

import (
	"context"

	"goosefs/internal/client"
	"goosefs/internal/wire"

	"github.com/urfave/cli/v2"
)

func setfaclVerb() verb {
	return verb{
		name: "setfacl", args: "[-d] [-R] [--set|-m|-x <acl_entries> <path>] | [-b|-k <path>]",
		summary: "change the access control list of a file or directory",
		about: "Entries are separated by commas, such as user::rwx,user:alice:r-x,group::r-x,mask::r-x,other::---, or default:user:alice:rwx, " +
			"which new files in the directory inherit. --set needs the entries user::, group:: and other::. A mask that is not given " +
			"gets all rights that the named entries and the group have; the mode shows the mask in place of the group's rights.",
		examples: []string{
			"goosefs fs setfacl -m user:alice:rwx,default:user:alice:rwx /data", "goosefs fs setfacl -R -x user:alice /data", "goosefs fs setfacl -b /data",
		},
		flags: func() []cli.Flag {
			return []cli.Flag{
				toggle("d", "treat all entries as default entries"),
				toggle("R", "change everything below it, too"),
				&cli.StringFlag{Name: "set", Usage: "replace the list by these entries"},
				&cli.StringFlag{Name: "m", Usage: "add or replace these entries"},
				&cli.StringFlag{Name: "x", Usage: "remove these entries; write them without rights"},
				toggle("b", "remove all entries but those of owner, group and others"),
				toggle("k", "remove all default entries"),
			}
		},
		min: 1, max: 1,
		run: runSetfacl,
	}
}

func runSetfacl(ctx context.Context, s *session) error {
	action, entries, err := s.aclChange()
	if err != nil {
		return err
	}
	c, err := s.cluster()
	if err != nil {
		return err
	}
	return s.each(ctx, 0, func(path string) error {
		return c.SetACL(wire.WithLinkScope(ctx, path), path, action, entries, s.flags.Bool("R"))
	})
}

// aclChange reads the one change that the flags say.
func (s *session) aclChange() (action client.ACLAction, entries []client.ACLEntry, err error) {
	given := 0
	for flag, does := range map[string]client.ACLAction{"set": client.ACLReplace, "m": client.ACLModify, "x": client.ACLRemove, "b": client.ACLRemoveAll, "k": client.ACLRemoveDefault} {
		if s.flags.IsSet(flag) {
			given, action = given+1, does
			entries, err = nil, nil
			if does == client.ACLReplace || does == client.ACLModify || does == client.ACLRemove {
				entries, err = parseACL(s.flags.String(flag), does != client.ACLRemove, s.flags.Bool("d"))
			}
		}
	}
	if given != 1 {
		return action, nil, usagef("Command setfacl takes one of --set, -m, -x, -b and -k, not %d", given)
	}
	return action, entries, err
}

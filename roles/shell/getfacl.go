package shell

import (
	"context"

	"goosefs/internal/client"
)

func getfaclVerb() verb {
	return verb{
		name: "getfacl", args: "<path> ...",
		summary: "print the access control lists of files and directories",
		about: "Owner and group come first, then the entries, then the default entries, which new files in the directory inherit. Named users, " +
			"named groups and the group have at most the rights of the mask.",
		examples: []string{"goosefs fs getfacl /data"},
		flags:    onlyJSON,
		min:      1, max: -1,
		run: func(ctx context.Context, s *session) error {
			o, err := s.fresh(false)
			if err != nil {
				return err
			}
			c, err := s.cluster()
			if err != nil {
				return err
			}
			return s.each(ctx, 0, func(path string) error {
				info, err := c.Stat(ctx, path, o)
				if err != nil {
					return err
				}
				if s.wantsJSON() {
					return s.json(map[string]any{"path": info.Path, "owner": info.Owner, "group": info.Group, "acl": aclTexts(aclOf(info)), "defaultAcl": aclTexts(info.DefaultACL)})
				}
				return s.printACL(info)
			})
		},
	}
}

func (s *session) printACL(info client.Info) error {
	s.printf("# file: %s\n# owner: %s\n# group: %s\n", s.name(info.Path), s.name(info.Owner), s.name(info.Group))
	for _, text := range append(aclTexts(aclOf(info)), aclTexts(info.DefaultACL)...) {
		if err := s.printf("%s\n", s.name(text)); err != nil {
			return err
		}
	}
	return nil
}

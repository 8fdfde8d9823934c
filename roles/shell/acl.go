package shell

import (
	"context"
	"strings"

	"goosefs/internal/client"
	"goosefs/internal/wire"

	"github.com/urfave/cli/v2"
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
				return printACL(s, info)
			})
		},
	}
}

func printACL(s *session, info client.Info) error {
	s.printf("# file: %s\n# owner: %s\n# group: %s\n", s.name(info.Path), s.name(info.Owner), s.name(info.Group))
	for _, text := range append(aclTexts(aclOf(info)), aclTexts(info.DefaultACL)...) {
		if err := s.printf("%s\n", s.name(text)); err != nil {
			return err
		}
	}
	return nil
}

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
	action, entries, err := aclChange(s)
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
func aclChange(s *session) (action client.ACLAction, entries []client.ACLEntry, err error) {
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

// aclOf is the access control list of a file: where the masters tell none, the mode says all.
func aclOf(i client.Info) []client.ACLEntry {
	if len(i.ACL) > 0 {
		return i.ACL
	}
	return []client.ACLEntry{
		{Kind: client.ACLOwner, Rights: i.Mode >> 6 & 7}, {Kind: client.ACLOwningGroup, Rights: i.Mode >> 3 & 7}, {Kind: client.ACLOther, Rights: i.Mode & 7},
	}
}

// isExtended says whether the list has more than a mode can say.
func isExtended(i client.Info) bool { return len(i.ACL) > 3 || len(i.DefaultACL) > 0 }

// aclTexts are the entries as setfacl takes them.
func aclTexts(list []client.ACLEntry) (texts []string) {
	for _, e := range list {
		texts = append(texts, aclText(e))
	}
	return texts
}

// aclText is one entry, such as default:user:alice:rwx.
func aclText(e client.ACLEntry) string {
	text := aclWord(e.Kind) + ":" + e.Name + ":" + rightsText(e.Rights)
	if e.Default {
		return "default:" + text
	}
	return text
}

func aclWord(k client.ACLKind) string {
	switch k {
	case client.ACLOwner, client.ACLNamedUser:
		return "user"
	case client.ACLOwningGroup, client.ACLNamedGroup:
		return "group"
	case client.ACLMask:
		return "mask"
	}
	return "other"
}

// rightsText is rwx, with a dash for what is not given.
func rightsText(rights uint32) string {
	text := []byte("rwx")
	for bit := range text {
		if rights&(4>>bit) == 0 {
			text[bit] = '-'
		}
	}
	return string(text)
}

// parseACL reads entries that are separated by commas. With rights they end with them, else they only say whom they are
// about. isDefault has all be default entries.
func parseACL(text string, rights, isDefault bool) ([]client.ACLEntry, error) {
	var list []client.ACLEntry
	for _, word := range strings.Split(text, ",") {
		e, err := parseACLEntry(strings.TrimSpace(word), rights)
		if err != nil {
			return nil, err
		}
		e.Default = e.Default || isDefault
		list = append(list, e)
	}
	return list, nil
}

func parseACLEntry(word string, rights bool) (e client.ACLEntry, err error) {
	parts := strings.Split(word, ":")
	if parts[0] == "default" || parts[0] == "d" {
		e.Default, parts = true, parts[1:]
	}
	switch {
	case rights && len(parts) != 3:
		return e, usagef("ACL entry %q is not of the form [default:]user|group|mask|other:name:rwx", word)
	case !rights && (len(parts) < 1 || len(parts) > 3 || len(parts) == 3 && parts[2] != ""):
		return e, usagef("ACL entry %q is not of the form [default:]user|group|mask:name, as -x takes it", word)
	case len(parts) == 1:
		parts = append(parts, "")
	}
	e.Name = parts[1]
	switch kind := parts[0]; kind {
	case "user", "u":
		e.Kind = client.ACLOwner
		if e.Name != "" {
			e.Kind = client.ACLNamedUser
		}
	case "group", "g":
		e.Kind = client.ACLOwningGroup
		if e.Name != "" {
			e.Kind = client.ACLNamedGroup
		}
	case "mask", "m":
		e.Kind = client.ACLMask
	case "other", "o":
		e.Kind = client.ACLOther
	default:
		return e, usagef("ACL entry %q begins with %q, not with user, group, mask or other", word, kind)
	}
	if e.Name != "" && (e.Kind == client.ACLMask || e.Kind == client.ACLOther) {
		return e, usagef("ACL entry %q: mask and other have no name", word)
	}
	if !rights {
		return e, nil
	}
	e.Rights, err = parseRights(word, parts[2])
	return e, err
}

// parseRights reads rwx, r-x, rx or a digit.
func parseRights(word, text string) (rights uint32, err error) {
	if len(text) == 1 && text[0] >= '0' && text[0] <= '7' {
		return uint32(text[0] - '0'), nil
	}
	for _, letter := range text {
		at := strings.IndexRune("xwr", letter)
		switch {
		case letter == '-':
		case at < 0 || rights&(1<<at) != 0:
			return 0, usagef("ACL entry %q has the rights %q: use the letters r, w and x, each at most once, and -", word, text)
		default:
			rights |= 1 << at
		}
	}
	if text == "" || len(text) > 3 {
		return 0, usagef("ACL entry %q has the rights %q: use one to three of r, w, x and -, or a digit from 0 to 7", word, text)
	}
	return rights, nil
}

package host

import (
	"context"
	"errors"
	"os/exec"
	"os/user"
	"slices"
	"strconv"
	"strings"
	"time"
)

// The functions in this file know the users and groups of this host, those of LDAP and SSSD too.
//
// A static program reads /etc/passwd and /etc/group only. What is not in there is asked
// of getent and id, which belong to every Linux system and go by /etc/nsswitch.conf. That
// can take a while: callers remember the answers.

// patience is how long a directory service may take: one that is away must not stop a listing for long.
const patience = 3 * time.Second

// UserName is the name of a user by number.
func UserName(uid string) (string, error) {
	if u, err := user.LookupId(uid); err == nil {
		return u.Username, nil
	}
	return field("passwd", uid, 0)
}

// GroupName is the name of a group by number.
func GroupName(gid string) (string, error) {
	if g, err := user.LookupGroupId(gid); err == nil {
		return g.Name, nil
	}
	return field("group", gid, 0)
}

// UserID is the number of a user by name.
func UserID(name string) (string, error) {
	if u, err := user.Lookup(name); err == nil {
		return u.Uid, nil
	}
	return field("passwd", name, 2)
}

// GroupID is the number of a group by name.
func GroupID(name string) (string, error) {
	if g, err := user.LookupGroup(name); err == nil {
		return g.Gid, nil
	}
	return field("group", name, 2)
}

// AccountNumber is the number that find, which is UserID or GroupID, has for a name. Names that this host does not know belong to
// root; names that are numbers stand for themselves.
func AccountNumber(name string, find func(string) (string, error)) uint32 {
	return AccountNumberOr(name, 0, find)
}

// AccountNumberOr is [AccountNumber] with another result for unknown names.
func AccountNumberOr(name string, unknown uint32, find func(string) (string, error)) uint32 {
	text := name
	if found, err := find(name); err == nil {
		text = found
	}
	id, err := strconv.ParseUint(text, 10, 32)
	if err != nil {
		return unknown
	}
	return uint32(id)
}

// GroupsOf are the names of the groups that a user is in, the user's own first. Groups without a name are left out.
func GroupsOf(name string) ([]string, error) {
	ids, err := groupIDs(name)
	if err != nil {
		return nil, err
	}
	var names []string
	for _, id := range ids {
		if group, err := GroupName(id); err == nil && !slices.Contains(names, group) {
			names = append(names, group)
		}
	}
	return names, nil
}

func groupIDs(name string) ([]string, error) {
	if u, err := user.Lookup(name); err == nil {
		if ids, err := u.GroupIds(); err == nil {
			return append([]string{u.Gid}, ids...), nil
		}
	}
	own, err := ask("id", "-g", name)
	if err != nil {
		return nil, err
	}
	all, err := ask("id", "-G", name)
	return append([]string{own}, strings.Fields(all)...), err
}

// field is one of the fields of an entry of getent's.
func field(database, key string, n int) (string, error) {
	entry, err := ask("getent", database, key)
	if err != nil {
		return "", err
	}
	first, _, _ := strings.Cut(entry, "\n")
	fields := strings.Split(first, ":")
	// getent takes digits for a number, also where a name was meant.
	if len(fields) < 3 || fields[0] != key && fields[2] != key || n == 2 && fields[0] != key {
		return "", errUnknown
	}
	return fields[n], nil
}

var errUnknown = errors.New("no such user or group")

// ask runs a program of the system with a name that came from outside.
func ask(program string, args ...string) (string, error) {
	key := args[len(args)-1]
	if key == "" || key[0] == '-' || strings.ContainsAny(key, "\x00\n:") {
		return "", errUnknown
	}
	if _, err := strconv.Atoi(key); program == "id" && err == nil {
		return "", errUnknown // id takes it for a number
	}
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.WaitDelay = time.Second
	out, err := cmd.Output()
	return strings.TrimSpace(string(out)), err
}

package shell

import (
	"context"
	"errors"
	"slices"
	"strings"

	"goosefs/internal/client"
)

// sameEverywhere are the properties that must have one value on all masters and, where it says so, on all workers, too.
func sameEverywhere() map[string]bool {
	return map[string]bool{
		mastersProperty:                                              false,
		"goosefs.master.mount.table.root.ufs":                        false,
		"goosefs.master.worker.timeout":                              false,
		"goosefs.security.authentication.type":                       true,
		permissionsProperty:                                          false,
		"goosefs.security.authorization.permission.supergroup":       true,
		"goosefs.user.block.size.bytes.default":                      false,
		"goosefs.master.consistent.hash.virtual.node.num.per.worker": false,
	}
}

// configured is the value of a property in some processes.
type configured struct {
	Value string   `json:"value"`
	At    []string `json:"at"`
}

const sameRemedy = "Write one value into the properties file of each host, and start those processes again, one after the other."

func checkConfiguration(ctx context.Context, s *session, c cluster) (healthy bool, err error) {
	list, err := s.examined(ctx, c)
	if err != nil {
		return false, err
	}
	values := make(map[process]map[string]string)
	for _, p := range list {
		properties, failed := propertiesOf(ctx, c, p)
		if failed != nil {
			err = errors.Join(err, failed)
			continue
		}
		values[p] = properties
	}
	differing := differences(values)
	if lists := differing[mastersProperty]; lists != nil {
		if state, _ := c.Cluster(ctx); eachNamesMajority(lists, state.Masters) {
			delete(differing, mastersProperty)
		}
	}
	if len(differing) == 0 {
		return true, errors.Join(err, s.allWell("No server-side configuration errors or warnings."))
	}
	if !s.wantsJSON() {
		s.printf("Server-side configuration errors (those properties are required to be identical): \n")
	}
	for _, key := range sortedNames(differing) {
		if s.wantsJSON() {
			s.json(map[string]any{"category": "configuration", "problem": key + " is not the same everywhere", "values": differing[key], "remedy": sameRemedy})
			continue
		}
		s.printf("key: %s\n", key)
		for _, v := range differing[key] {
			s.printf("    value: %s (%s)\n", s.name(v.Value), strings.Join(v.At, ", "))
		}
	}
	if !s.wantsJSON() {
		s.printf("    %s\n", sameRemedy)
	}
	return false, err
}

// differences are the properties that have several values where they must have one. The order of a list's items does not
// count.
func differences(values map[process]map[string]string) map[string][]configured {
	found := make(map[string][]configured)
	for key, workersToo := range sameEverywhere() {
		at := make(map[string][]string)
		for p, properties := range values {
			value, known := properties[key]
			if !known || p.kind == "worker" && !workersToo {
				continue
			}
			items := strings.Split(value, ",")
			slices.Sort(items)
			value = strings.Join(items, ",")
			at[value] = append(at[value], p.address)
		}
		if len(at) < 2 {
			continue
		}
		for _, value := range sortedNames(at) {
			slices.Sort(at[value])
			found[key] = append(found[key], configured{value, at[value]})
		}
	}
	return found
}

const mastersProperty = "goosefs.master.embedded.journal.addresses"

// eachNamesMajority reports whether each list of masters has most of the members. Such lists may differ, as after a master was replaced: the journal
// says who is a member, and a list only has to lead there.
func eachNamesMajority(lists []configured, members []client.Master) bool {
	return !slices.ContainsFunc(lists, func(list configured) bool {
		missing := slices.DeleteFunc(slices.Clone(members), func(m client.Master) bool { return slices.Contains(strings.Split(list.Value, ","), m.JournalAddress) })
		return len(members)-len(missing) <= len(members)/2
	})
}

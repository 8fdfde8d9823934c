package sources

import (
	"fmt"
	"slices"
)

// SealingMember is what is known of a master's keys.
type SealingMember struct {
	ID      uint64
	Address string
	Heard   bool     // since this master started; else the following are not known
	Keys    []string // ids, as in its file
	Problem string   // why it cannot read the file
	MayLead bool
}

// ChooseKey decides with which of its own keys a leader seals: the first that all masters have, else the first. everywhere says that
// all are known to have it. Only then may secrets that are stored be sealed with it, or a change of the leader could lock them.
func ChooseKey(own []string, members []SealingMember) (id string, everywhere bool) {
	for _, id := range own {
		if !slices.ContainsFunc(members, func(m SealingMember) bool { return m.Heard && !slices.Contains(m.Keys, id) }) {
			return id, AllHeard(members)
		}
	}
	if len(own) == 0 {
		return "", false
	}
	return own[0], false
}

// AllHeard says whether the keys of all members are known.
func AllHeard(members []SealingMember) bool {
	return !slices.ContainsFunc(members, func(m SealingMember) bool { return !m.Heard })
}

// Successor decides who leads better than a master that lacks some of the keys in use: the one that lacks the fewest, if they are
// fewer. 0 is nobody.
func Successor(used, lacking []string, members []SealingMember) (id uint64) {
	fewest := len(lacking)
	for _, m := range members {
		if n := len(m.lacks(used)); m.MayLead && n < fewest {
			id, fewest = m.ID, n
		}
	}
	return id
}

func (m SealingMember) lacks(ids []string) []string {
	return slices.DeleteFunc(slices.Clone(ids), func(id string) bool { return slices.Contains(m.Keys, id) })
}

// SealingProblems says which masters cannot read their key file, or lack a key that is used or that the others seal with. A key that no
// master has is a problem of the mounts. A master without any is none while nothing is sealed: its turn in an upgrade may come.
func SealingProblems(used []string, members []SealingMember) (lines []string) {
	wanted := slices.Clone(used)
	for _, m := range members {
		wanted = append(wanted, m.Keys[:min(1, len(m.Keys))]...)
	}
	for _, m := range members {
		if m.Problem != "" {
			lines = append(lines, fmt.Sprintf("Master %s cannot read its key for secrets (%s). Copy the file that %s names from another master, "+
				"or, if the key is lost, write a new one there: head -c 32 /dev/urandom | base64", m.Address, m.Problem, SealingProperty))
			continue
		}
		if len(m.Keys) == 0 && len(used) == 0 {
			continue
		}
		for _, id := range m.lacks(wanted) {
			if i := slices.IndexFunc(members, func(o SealingMember) bool { return slices.Contains(o.Keys, id) }); m.Heard && i >= 0 {
				lines = append(lines, fmt.Sprintf("Master %s does not have the key %s for secrets. Set %s there, and copy that file from master %s.",
					m.Address, id, SealingProperty, members[i].Address))
				break
			}
		}
	}
	return lines
}

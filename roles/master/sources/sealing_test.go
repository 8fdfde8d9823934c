package sources

import (
	"strings"
	"testing"
)

func hasKey(id uint64, keys ...string) SealingMember {
	return SealingMember{ID: id, Address: string(rune('0' + id)), Heard: true, Keys: keys, MayLead: true}
}

func TestChooseKey(t *testing.T) {
	for _, c := range []struct {
		name       string
		own        []string
		others     []SealingMember
		id         string
		everywhere bool
	}{
		{"alone", []string{"a"}, nil, "a", true},
		{"no key", nil, []SealingMember{hasKey(2, "a")}, "", false},
		{"a new key that one lacks", []string{"b", "a"}, []SealingMember{hasKey(2, "b", "a"), hasKey(3, "a")}, "a", true},
		{"a new key that all have", []string{"b", "a"}, []SealingMember{hasKey(2, "a", "b")}, "b", true},
		{"one has none", []string{"b", "a"}, []SealingMember{hasKey(2)}, "b", false},
		{"one is not heard", []string{"a"}, []SealingMember{hasKey(2, "a"), {ID: 3}}, "a", false},
	} {
		if id, everywhere := ChooseKey(c.own, append(c.others, hasKey(1, c.own...))); id != c.id || everywhere != c.everywhere {
			t.Errorf("%s: %q, %v", c.name, id, everywhere)
		}
	}
}

func TestSuccessor(t *testing.T) {
	used, down := []string{"a", "b"}, SealingMember{ID: 4, Heard: true, Keys: []string{"a", "b"}}
	for want, members := range map[uint64][]SealingMember{0: {hasKey(2, "b"), down}, 3: {hasKey(2, "a"), hasKey(3, "b", "a")}} {
		if got := Successor(used, []string{"b"}, members); got != want {
			t.Errorf("%+v: %d, want %d", members, got, want)
		}
	}
}

func TestProblems(t *testing.T) {
	for _, c := range []struct {
		used    []string
		members []SealingMember
		want    string
	}{
		{nil, []SealingMember{hasKey(1), hasKey(2)}, ""},
		{[]string{"lost"}, []SealingMember{hasKey(1, "a"), hasKey(2, "a"), {ID: 3}}, ""},
		{nil, []SealingMember{hasKey(1, "a"), hasKey(2)}, ""},
		{nil, []SealingMember{hasKey(1, "a", "b"), hasKey(2, "b")}, "Master 2 does not have the key a"},
		{[]string{"a"}, []SealingMember{hasKey(1, "a"), hasKey(2)}, "Master 2 does not have the key a"},
		{[]string{"a"}, []SealingMember{hasKey(1, "b"), hasKey(2, "b", "a")}, "Master 1 does not have the key a"},
		{nil, []SealingMember{hasKey(1, "a"), {Address: "2", Heard: true, Problem: "gone"}}, "Master 2 cannot read its key for secrets (gone)"},
	} {
		if got := SealingProblems(c.used, c.members); len(got) != min(1, len(c.want)) || !strings.HasPrefix(strings.Join(got, ""), c.want) {
			t.Errorf("%+v: %q, want %q", c.members, got, c.want)
		}
	}
}

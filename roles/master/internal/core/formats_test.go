package core

import (
	"testing"

	"goosefs/metastore"
)

// TestDecideFormat: a command enters the log when all masters know its format. From format 3 on the log says so first.
func TestDecideFormat(t *testing.T) {
	first := memberFormat{address: "first", heard: true, format: 1}
	second := memberFormat{address: "second", heard: true, format: 2}
	third := memberFormat{address: "third", heard: true, format: 3, release: "0.2.0"}
	newest := memberFormat{address: "newest", heard: true, format: metastore.Format + 1, release: "99.1"}
	silent := memberFormat{address: "silent"}
	const (
		upgradeFirst = "master first runs an older version of goosefs, which does not know this: upgrade it first"
		upgradeThird = "master third runs goosefs 0.2.0, which does not know this: upgrade it first"
		startSilent  = "master silent is down, and may run a version that does not know this: start it, or remove it from the masters"
	)
	for _, c := range []struct {
		name           string
		wanted, logged int
		members        []memberFormat
		want           formatStep
	}{
		{"what the first release knows", 1, 2, []memberFormat{first, silent}, formatStep{}},
		{"one master is old", 2, 2, []memberFormat{third, first, third}, formatStep{Refusal: upgradeFirst}},
		{"one is old and one down", 2, 2, []memberFormat{silent, first, third}, formatStep{Refusal: upgradeFirst}},
		{"one is down", 2, 2, []memberFormat{third, silent, third}, formatStep{Refusal: startSilent, unheard: true}},
		{"one cannot read what would say so", 2, 2, []memberFormat{third, second, third}, formatStep{}},
		{"all are new", 2, 2, []memberFormat{third, third, newest}, formatStep{raise: 3}},
		{"the log says so", 2, 3, []memberFormat{third, silent}, formatStep{}},
		{"the log says a later one", 3, 4, []memberFormat{silent}, formatStep{}},
		{"a later one", 4, 3, []memberFormat{newest, third}, formatStep{Refusal: upgradeThird}},
	} {
		if got := decideFormat(c.wanted, c.logged, c.members); got != c.want {
			t.Errorf("%s: %+v, want %+v", c.name, got, c.want)
		}
	}
}

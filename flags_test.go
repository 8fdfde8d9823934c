package main

import (
	"slices"
	"strings"
	"testing"

	"github.com/urfave/cli/v2"
)

func TestPropertyFlags(t *testing.T) {
	for _, c := range []struct {
		args, says string
		code       int
	}{
		{"getConf goosefs.master.rpc.addresses --masters a,b", "a:9200,b:9200\n", 0},
		{"-masters=a --dir /x getConf goosefs.master.journal.folder", "/x/journal\n", 0},
		{"getConf -Dgoosefs.work.dir=/y --dir /x goosefs.work.dir", "/y\n", 0},
		{"getConf -- --masters", "--masters is not a valid configuration key", 255},
		{"master --masters --dir /x", "flag --masters needs a value", 2},
		{"fuse --masters a, b /x", "write the list without spaces", 2},
		{"--masters a version", "goosefs version does not take --masters", 2},
		{"master --dir", "flag --dir needs a value", 2},
		{"master --tier HDD:/x:1G", "unknown flag --tier", 2},
		{"worker --master a", "did you mean --masters?", 2},
		{"worker --help", "--tier MEDIUM:DIR:QUOTA", 0},
		{"validateConf --tier HDD:" + t.TempDir() + ":900P", "and the disk has", 0},
		{"formatJournal --help", "the same as formatMaster", 0},
	} {
		stdout, stderr, code := goosefs(t, strings.Fields(c.args)...)
		if code != c.code || !strings.Contains(stdout+stderr, c.says) {
			t.Errorf("goosefs %s: exit code %d, want %d; want %q in\n%s%s", c.args, code, c.code, c.says, stdout, stderr)
		}
	}
}

// A command would never get a flag of its own that has the name of one of its property flags.
func TestPropertyFlagsHideNoOther(t *testing.T) {
	var check func(c *cli.Command, name string)
	check = func(c *cli.Command, name string) {
		for _, f := range c.Flags {
			if _, same := f.(documentedFlag); !same && slices.Contains(f.Names(), name) {
				t.Errorf("%s has its own --%s", c.Name, name)
			}
		}
		for _, below := range c.Subcommands {
			check(below, name)
		}
	}
	for _, c := range newApp(nil, nil, nil, nil).Commands {
		for _, f := range propertyFlags(c.Name) {
			check(c, f.Name)
		}
	}
}

package roles

import (
	"slices"
	"testing"

	"goosefs/roles/daemon"

	"github.com/urfave/cli/v2"
)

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
	for _, c := range NewApp(daemon.Build{}, nil, nil, nil, nil).Commands {
		for _, f := range propertyFlags(c.Name) {
			check(c, f.Name)
		}
	}
}

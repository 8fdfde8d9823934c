package roles

import (
	"fmt"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"
)

// aliasCommands do the same as another command, so the help leaves them out.
const aliasCommands = "formatJournal formatMasters formatWorkers runTest runHdfsMountTests"

// helpTemplate returns the program's help, with the commands in groups. The last group has all that no other one names.
func helpTemplate(commands []*cli.Command) string {
	groups := []struct{ title, names string }{
		{"RUN A ROLE OR A MOUNT", "master worker fuse proxy mount umount run status"},
		{"RUN A CLUSTER UNDER SYSTEMD", "token join leave"},
		{"RUN A CLUSTER ON ONE HOST", "up get down local"},
		{"WORK WITH DATA", "fs snapshot ns job apply create"},
		{"OPERATE A CLUSTER", "fsadmin top trace console logLevel accesskey tls"},
		{"INSTALL AND CONFIGURE", "getConf validateConf validateEnv bootstrapConf systemd csi format formatMaster formatWorker"},
		{"TEST AND DIAGNOSE", "bench runTests runUfsTests runUfsIOTest collectInfo collectLogs readJournal clearCache"},
	}
	left := slices.DeleteFunc(slices.Clone(commands), func(c *cli.Command) bool { return c.Hidden || slices.Contains(strings.Fields(aliasCommands), c.Name) })
	var b strings.Builder
	row := func(name, usage string) { fmt.Fprintf(&b, "   %-16s %s\n", name, usage) }
	b.WriteString("NAME:\n   {{.Name}} - {{.Usage}}\n\nUSAGE:\n   {{.UsageText}}\n\nVERSION:\n   {{.Version}}\n")
	for _, g := range groups {
		fmt.Fprintf(&b, "\n%s:\n", g.title)
		for name := range strings.FieldsSeq(g.names) {
			i := slices.IndexFunc(left, func(c *cli.Command) bool { return c.Name == name })
			row(name, left[i].Usage)
			left = slices.Delete(left, i, i+1)
		}
	}
	b.WriteString("\nOTHER COMMANDS:\n")
	for _, c := range left {
		row(c.Name, c.Usage)
	}
	row("help", "list the commands, or show the help of one")
	b.WriteString("\nOPTIONS:\n")
	for _, f := range propertyFlags("fs") {
		row("--"+f.Name+" "+f.Argument, f.Usage)
	}
	row("-Dkey=value", "set a property")
	row("--help, -h", "show help")
	row("--version, -v", "print the version")
	b.WriteString("\nWithout --masters, GOOSEFS_MASTERS or a properties file that names them, commands use the cluster that runs on this host.\n" +
		"goosefs worker --help describes tiers and watermarks.\n")
	return b.String()
}

package shell

import "context"

// unsupportedVerb is a command of GooseFS 1.x that is not here. It says what to do instead, and fails.
func unsupportedVerb(parent, name, args, instead string) verb {
	return verb{
		name: name, args: args, summary: "not supported", about: instead,
		examples: []string{parent + " " + name},
		hidden:   true, raw: true, max: -1,
		run: func(context.Context, *session) error {
			return &exit{code: exitFailure, text: parent + " " + name + " is not supported. " + instead}
		},
	}
}

func legacyVerbs() (list []verb) {
	for _, c := range []struct{ name, args, instead string }{
		{"copyDir", "<PATH>", "Copy files to other hosts by rsync or scp. goosefs systemd render writes the configuration of each host."},
		{"docGen", "", "goosefs getConf lists all properties, and goosefs man prints the pages of the manual."},
		{"extensions", "ls|install|uninstall", "All under file systems are part of the program: goosefs fs mount --help lists them."},
		{"killAll", "[-s] <WORD>", "Stop processes by what started them: goosefs down, or systemctl stop 'goosefs-*'."},
		{"runClass", "<CLASS>", "There are no Java classes. goosefs --help lists the commands."},
		{"runHmsTest", "", "Tables are read as files. Test the storage of a table: goosefs runTests --directory PATH."},
		{"runJournalCrashTest", "", "To see that the cluster survives it, stop the leading master, which goosefs fs masterInfo names."},
		{"table", "attachdb|detachdb|ls|sync|load|free|stat|transform|transformStatus", "There is no catalog of tables. Mount the warehouse (goosefs fs mount) " +
			"and load partitions by their paths: goosefs fs load /warehouse/db/table/dt=2026-01-01."},
		{"upgradeJournal", "", "Journals of GooseFS 1.x and Alluxio cannot be read. Start a new cluster and mount the same under file systems by goosefs fs mount: they have the data."},
	} {
		list = append(list, unsupportedVerb("goosefs", c.name, c.args, c.instead))
	}
	return list
}

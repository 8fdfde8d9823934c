package shell

import (
	"cmp"
	"context"
	"io"
	"time"

	"goosefs/internal/client"
	"goosefs/internal/conf"

	"github.com/urfave/cli/v2"
)

// Deps is what the commands need of the program they are part of. Input and output are those of the cli.App.
type Deps struct {
	// Open makes a client from the configuration. It is called by commands that need a cluster, once they do, and the
	// command closes what it got.
	Open func(c *cli.Context) (*client.FS, error)

	// Conf reads the configuration, with the -D pairs of the command line.
	Conf func(c *cli.Context) (*conf.Conf, error)

	// FormatMaster empties the folders of this host's master, and says so on w. It is refused while the master runs.
	FormatMaster func(c *cli.Context, w io.Writer) error

	// HostMounts reaches the mounts of this host, for status and for paths inside of them.
	HostMounts HostMounts

	// MountOptions names the options of mounts, for the help of fs mount.
	MountOptions string

	// WithCredentials adds the caller's S3 keys to the options of a mount, and reports whether they expire.
	WithCredentials func(ctx context.Context, options map[string]string) (all map[string]string, temporary bool, err error)

	// Properties are the -D pairs of the command line.
	Properties []string

	// Version is that of GooseFS which the program is compatible with, and Release its own.
	Version, Release string

	// Commit is what the program was built from, and Date that of the commit. Empty: what the Go toolchain noted.
	Commit, Date string

	// Formats are those of what the program stores.
	Formats string
}

// env is Deps as the commands use it, and the parts of the surroundings that tests replace.
type env struct {
	open    func(c *cli.Context) (cluster, error)
	conf    func(c *cli.Context) (*conf.Conf, error)
	version string
	release string
	formats string

	mountOptions    string
	withCredentials func(context.Context, map[string]string) (map[string]string, bool, error)
	mounts          HostMounts
	statfs          func(ctx context.Context, point string) error

	formatMaster func(c *cli.Context, w io.Writer) error
	built        func() sourceState   // what it was built from
	zone         *time.Location       // times are printed in it
	terminal     func(io.Writer) bool // whether a person reads it
	umask        func() uint32        // of the process

	surroundings

	meterDelay   time.Duration // see there
	leaderWithin time.Duration // how long masterInfo waits for a leader
	linesAfter   time.Duration // how long a wait takes before its progress is printed where no terminal reads
	failingFor   time.Duration // how long changes may fail before an unmount refuses
	inJob        bool          // its cluster is that of a goosefs run
}

// Commands are the commands of a user: fs, fsadmin, ns, job, snapshot, getConf and version. Their errors are cli.ExitCoders whose text,
// which may be empty, has not been printed yet.
func Commands(d Deps) []*cli.Command {
	return commands(env{
		open: func(c *cli.Context) (cluster, error) {
			f, err := d.Open(c)
			if err != nil {
				return nil, err
			}
			return clientCluster{f}, nil
		},
		conf: d.Conf,

		formatMaster:    d.FormatMaster,
		version:         d.Version,
		release:         d.Release,
		formats:         d.Formats,
		mountOptions:    d.MountOptions,
		withCredentials: d.WithCredentials,
		mounts:          d.HostMounts,
		statfs:          statfsWithin,
		built:           func() sourceState { return cmp.Or(sourceState{revision: d.Commit, date: d.Date}, readSourceState()) },
		zone:            time.Local,
		terminal:        isTerminal,
		umask:           processUmask,

		surroundings: thisHost(d.Properties),

		meterDelay:   meterDelay,
		leaderWithin: 5 * time.Second,
		linesAfter:   2 * time.Second,
		failingFor:   10 * time.Second,
	})
}

func commands(e env) []*cli.Command {
	return append(topCommands(e), []*cli.Command{
		group(e, "goosefs", "fs", "work with files and directories", fsVerbs(),
			"goosefs fs ls /", "goosefs fs mount https://example.org/data/ /data"),
		group(e, "goosefs", "fsadmin", "manage the cluster", []entry{
			backupVerb(), decommissionVerb(), doctorVerb(), reportVerb(),
			getBlockInfoVerb(), pathConfNest(), statelockVerb(), ufsVerb(), updateConfVerb(),
			nest{"metrics", "manage what is counted", []entry{metricsClearVerb()}, []string{metricsClearExample}},
			nest{"journal", "manage the journal of the masters", []entry{
				checkpointVerb(), recoverVerb(), rejoinVerb(),
				nest{"quorum", "manage the masters that have a vote",
					[]entry{quorumAddVerb(), quorumElectVerb(), quorumInfoVerb(), quorumRemoveVerb(), quorumTransferVerb()},
					[]string{quorumInfoExample}},
			}, []string{quorumInfoExample}},
		}, "goosefs fsadmin report"),
		group(e, "goosefs", "ns", "work with namespaces: under file systems with policies", nsVerbs(),
			"goosefs ns ls", "goosefs ns create data https://example.org/data/ --wPolicy 3 --rPolicy 2"),
		group(e, "goosefs", "job", "watch and cancel what the masters do in the background", []entry{
			jobCancelVerb(), jobLeaderVerb(), jobLsVerb(), jobStatVerb(),
		}, "goosefs job ls"),
		group(e, "goosefs", "snapshot", "keep named versions of directories", snapshotVerbs(),
			"goosefs snapshot create /data/train v3", "goosefs snapshot ls"),
		getConfVerb().command(e, "goosefs"),
		versionVerb().command(e, "goosefs"),
	}...)
}

// fsVerbs are the commands under goosefs fs, but help.
func fsVerbs() []entry {
	return []entry{
		catVerb(), checksumVerb(), copyFromLocalVerb(), copyToLocalVerb(), countVerb(), cpVerb(), distributedCpVerb(), distributedLoadVerb(), distributedMvVerb(), duVerb(), flushVerb(), freeVerb(), freezeVerb(), getCapacityBytesVerb(),
		getfaclVerb(), getUsedBytesVerb(), headVerb(), leaderVerb(), loadVerb(), loadMetadataVerb(), locationVerb(), lsVerb(),
		masterInfoVerb(), mkdirVerb(), mountVerb(), mvVerb(), persistVerb(), resolveVerb(), rmVerb(), setfaclVerb(), statVerb(), tailVerb(), testVerb(), touchVerb(),
		unmountVerb(), updateMountVerb(),
		checkConsistencyVerb(), chgrpVerb(), chmodVerb(), chownVerb(),
		decompressVerb(), explainVerb(), pinVerb(), setQuotaVerb(), setReplicationVerb(), setTTLVerb(), unpinVerb(), unsetTTLVerb(),
		startSyncVerb(), stopSyncVerb(), getSyncPathListVerb(), watchVerb(),
	}
}

// topCommands are those that stand behind goosefs itself.
func topCommands(e env) (list []*cli.Command) {
	verbs := []verb{
		bootstrapConfVerb(), validateConfVerb(), validateEnvVerb(), logLevelVerb(), collectInfoVerb(), collectLogsVerb(),
		runTestsVerb("runTests"), runTestsVerb("runTest"), clearCacheVerb(), topVerb(), traceVerb(), statusVerb(), consoleVerb(),
	}
	for _, v := range append(verbs, legacyVerbs()...) {
		list = append(list, v.command(e, "goosefs"))
	}
	return append(list, fuseProgram(e))
}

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

// helpVerb tells of the commands of one group.
func helpVerb(group *cli.Command, path string) verb {
	return verb{
		name: "help", args: "[command]",
		summary:  "show the usage of a command, or list all commands",
		examples: []string{path + " help " + group.Subcommands[0].Name},
		max:      1,
		run: func(_ context.Context, s *session) error {
			word := s.arg(0)
			if word == "" {
				cli.HelpPrinter(s.out, groupTemplate, group)
				return nil
			}
			c := group.Command(word)
			if c == nil {
				return &exit{code: exitFailure, text: unknownCommand(group, word)}
			}
			template := cli.CommandHelpTemplate
			if len(c.Subcommands) > 0 {
				template = groupTemplate
			}
			cli.HelpPrinter(s.out, template, c)
			return nil
		},
	}
}

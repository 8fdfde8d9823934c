package roles

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"
	"unicode/utf8"

	"goosefs/internal/wire"
	"goosefs/roles/cmdline"
	"goosefs/roles/master"
	"goosefs/roles/mount"
	"goosefs/roles/run"

	"github.com/urfave/cli/v2"
)

const (
	runUsage = "goosefs run SOURCE MOUNTPOINT [FLAGS] -- PROGRAM [ARGUMENTS]\n" +
		"goosefs run --s3 SOURCE... [FLAGS] -- PROGRAM [ARGUMENTS]"
	serveRun = "serve-job"
)

// runRequest is what a task of goosefs run asks of its host's server.
type runRequest struct {
	Mount    mount.Request // without a Point for --s3
	S3Path   string        // /BUCKET/PREFIX, under which S3 clients find the source; empty: it is mounted
	Task     run.Request
	Handover *run.Handover // of the server's predecessor; nil: it has none
}

func (e Env) runCommand() *cli.Command {
	command := cli.Command{
		Name:      "run",
		Usage:     "run a program with a cache of its own, on one host or on all hosts of a job",
		UsageText: runUsage,
		Description: "It mounts SOURCE, runs PROGRAM, stores what was written, and unmounts. It takes the flags of goosefs mount, and writing needs -o rw.\n" +
			"Runs on one host that ask for the same share the mount, and the last one ends it. Under srun, torchrun, mpirun, DeepSpeed or\n" +
			"Kubeflow the hosts of the job form one cache, and stay until all are done. They need a folder in common, such as the home folder.\n" +
			"In a job, also in a batch script, the cache is in $TMPDIR by default, and fsync then waits for SOURCE.\n\n" +
			"Signals go to PROGRAM. The exit code is that of PROGRAM, or 125 if the cache cannot start or something is not stored.\n\n" +
			"Examples:\n" +
			"  goosefs run s3://bucket/data /tmp/data -- python train.py\n" +
			"  srun -N 16 goosefs run s3://bucket/exp /tmp/exp --cache /nvme/$USER -o rw -- python train.py\n" +
			"  goosefs run --s3 s3://bucket/data s3://other/tables -- python query.py",
		Flags: slices.Concat([]cli.Flag{
			&cli.BoolFlag{Name: "s3", DisableDefaultText: true, Usage: "mount nothing; lead the program's S3 clients to the cache of each SOURCE, by AWS_* variables"},
			&cli.BoolFlag{Name: "standalone", DisableDefaultText: true, Usage: "ignore the launcher's variables: this host has a cache of its own"},
			&cli.StringFlag{Name: "job-dir", EnvVars: []string{"GOOSEFS_JOB_DIR"}, DefaultText: "~/.local/state/goosefs/jobs", Usage: "the hosts of a job find each other in this shared folder, `DIR`"},
			&cli.DurationFlag{Name: "join-timeout", Value: time.Minute, Usage: "how long to wait for the other hosts, a `TIME`"},
		}, requestFlags()),
	}
	// The parser does not report where "--" stood, so the program is split off before it runs.
	parser := command
	command.SkipFlagParsing, command.Action = true, func(c *cli.Context) error {
		own, program := c.Args().Slice(), []string(nil)
		if i := slices.Index(own, "--"); i >= 0 {
			own, program = own[:i], own[i+1:]
		}
		own, err := cmdline.ReorderFlags(append(slices.Clip(parser.Flags), cli.HelpFlag), own)
		if err != nil {
			return runUsageError(err)
		}
		if slices.Contains(own, "--help") || slices.Contains(own, "-h") {
			return cli.ShowSubcommandHelp(c)
		}
		parser.Action = func(c *cli.Context) error { return e.runTask(c, own[:len(own)-c.NArg()], program) }
		parser.OnUsageError = func(_ *cli.Context, err error, _ bool) error { return runUsageError(err) }
		parser.HideHelp = true
		return parser.Run(cli.NewContext(c.App, nil, c), append([]string{"run"}, own...)...)
	}
	command.HideHelpCommand = true
	return &command
}

func runUsageError(err error) error {
	return cli.Exit(fmt.Sprintf("goosefs run: %v\nUsage: %s", err, strings.ReplaceAll(runUsage, "\n", "\n       ")), 2)
}

// runTask is one goosefs run. flags are its own, as typed.
func (e Env) runTask(c *cli.Context, flags, program []string) error {
	switch {
	case len(program) == 0:
		return runUsageError(errors.New("name the program after --"))
	case c.Bool("s3") && c.NArg() == 0:
		return runUsageError(errors.New("with --s3, name at least one source"))
	case !c.Bool("s3") && c.NArg() != 2:
		return runUsageError(errors.New("name the source and the mount point, or use --s3"))
	}
	t := newRunTask(program, func(format string, args ...any) { fmt.Fprintf(c.App.ErrWriter, "goosefs run: "+format+"\n", args...) })
	var err error
	if t.runRequest, err = e.runRequestOf(c, c.Args().First()); err == nil && c.Bool("s3") && c.NArg() > 1 {
		t.program, err = e.nestedRun(c, flags, program)
	}
	if err != nil {
		return cli.Exit("goosefs run: "+err.Error(), 2)
	}
	result := t.run()
	if result.Err != nil {
		t.say("%v", result.Err)
	}
	if result.Interrupted {
		run.DieOfInterrupt()
	}
	if result.Code != 0 {
		return cli.Exit("", result.Code)
	}
	return nil
}

// nestedRun returns the program of a run with several sources. Each source has a cache of its own, so that is a run for the other ones.
func (e Env) nestedRun(c *cli.Context, flags, program []string) ([]string, error) {
	served := map[string]string{}
	for _, source := range c.Args().Slice() {
		r, err := e.runRequestOf(c, source)
		if err != nil {
			return nil, err
		}
		if folder, local := master.LocalFolder(r.Mount.Source); local {
			if _, err := os.Stat(folder); err != nil {
				return nil, fmt.Errorf("with --s3, name sources and no mount point: %w", err)
			}
		}
		if other, taken := served[r.S3Path]; taken {
			return nil, fmt.Errorf("--s3: both %s and %s would be served as s3:/%s", other, r.Mount.Shown(), r.S3Path)
		}
		served[r.S3Path] = r.Mount.Shown()
	}
	self, err := os.Executable()
	return slices.Concat([]string{self, "run"}, e.Properties, flags[:len(flags)-1], c.Args().Tail(), []string{"--"}, program), err // flags end with --
}

// runRequestOf reads the command line and the launcher's variables.
func (e Env) runRequestOf(c *cli.Context, source string) (r runRequest, err error) {
	t := &r.Task
	if t.Placement, t.Timeout = run.Alone(), c.Duration("join-timeout"); t.Timeout < time.Second {
		return r, errors.New("--join-timeout must be at least 1s")
	}
	switch p, err := run.DetectLauncher(os.Getenv); {
	case c.Bool("standalone"):
		t.Job = p.Job // which still ends what it leaves behind
	case err != nil:
		return r, err
	default:
		t.Placement = p
	}
	options, err := optionLists(c)
	if err != nil {
		return r, err
	}
	point := c.Args().Get(1)
	if c.Bool("s3") {
		point = "/" // for Parse and Absolute, which want one
	}
	if r.Mount, err = mount.Parse(source, point, options, e.Properties, false); err != nil {
		return r, err
	}
	ownCache := r.Mount.Cache != ""
	inJob := t.Job != "" && !c.Bool("standalone") // whose hosts have the home folder on a network file system
	if inJob && !ownCache && (t.Size > 1 || !pendingInDefaultCache(r.Mount)) {
		r.Mount.Cache = filepath.Join(cmp.Or(os.Getenv("SLURM_TMPDIR"), os.TempDir()), fmt.Sprint("goosefs-cache-", os.Geteuid()))
		r.Mount.Temporary = true
		if err := wire.PrivateFolder(r.Mount.Cache); err != nil {
			return r, fmt.Errorf("cannot use the folder for the cache: %w; --cache names another one", err)
		}
	}
	if r.Mount, err = r.Mount.Absolute(); err != nil {
		return r, err
	}
	for _, name := range []string{r.Mount.Shown(), r.Mount.Cache} {
		if !utf8.ValidString(name) { // the cache's processes pass it on as text
			return r, fmt.Errorf("%q is not UTF-8; name the folder by a symbolic link that is", name)
		}
	}
	if c.Bool("s3") {
		r.Mount.Point = ""
		if r.S3Path, err = s3Path(r.Mount); err != nil {
			return r, err
		}
	}
	if _, _, inCluster := r.Mount.Cluster(); inCluster { // which is the one cache already
		t.Placement, t.Apart = t.OnOneHost(), ""
	}
	t.Cache, t.Topic = r.Mount.Cache, fmt.Sprint(r.Mount.Source, r.Mount.Writable, r.S3Path)
	t.Ask = askOf(r.Mount, ownCache, timeAsked(r.Mount, options, t.Job))
	t.Dir, err = filepath.Abs(cmp.Or(c.String("job-dir"), filepath.Join(cmp.Or(os.Getenv("XDG_STATE_HOME"), os.Getenv("HOME")+"/.local/state"), "goosefs", "jobs")))
	return r, err
}

// pendingInDefaultCache reports whether a killed mount or run has left changes of a source in the cache that is the default outside of jobs.
func pendingInDefaultCache(r mount.Request) bool {
	if !strings.Contains(r.Source, "://") {
		r.Source, _ = filepath.Abs(r.Source)
	}
	mounts, _ := mount.List()
	return slices.ContainsFunc(mounts, func(m mount.Mount) bool { return m.Source == r.Shown() && m.Folder != "" && m.PID == 0 })
}

// serveRunCommand is what the first task of a host starts.
func (e Env) serveRunCommand() *cli.Command {
	return &cli.Command{
		Name: serveRun, Hidden: true, Usage: "serve the tasks of goosefs run on this host",
		Description: "goosefs run runs this by itself.\n\nExamples:\n  goosefs serve-job s3://bucket /tmp/data",
		Action: func(c *cli.Context) error {
			var r runRequest
			files, ok := mount.StartedInBackground(&r, syscall.S_IFSOCK)
			if !ok || len(files) < 2 {
				return cli.Exit("goosefs run runs this by itself; see goosefs run --help", 2)
			}
			s, err := newSuccession(files, r.Handover)
			if err != nil {
				return exit(err)
			}
			listener, err := net.FileListener(s.socket)
			if err != nil {
				return exit(err)
			}
			if s.resumes() {
				r.Mount.Cache = filepath.Dir(s.Folder)
				r.Task.Cache, r.Task.Placement = r.Mount.Cache, r.Task.OnOneHost()
			}
			return exit(e.supervise().serveTasks(listener, r, s))
		},
	}
}

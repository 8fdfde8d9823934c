package roles

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"net/url"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"goosefs/roles/internal/background"
	"goosefs/roles/internal/job"
	"goosefs/roles/master"
	"goosefs/roles/standalone"
	"goosefs/shell"
	"goosefs/wire"

	"github.com/urfave/cli/v2"
)

const (
	runUsage = "goosefs run SOURCE MOUNTPOINT [FLAGS] -- PROGRAM [ARGUMENTS]\n" +
		"goosefs run --s3 SOURCE [FLAGS] -- PROGRAM [ARGUMENTS]"
	serveRun = "serve-job"
)

// runRequest is what a task of goosefs run asks of its host's server.
type runRequest struct {
	Mount       standalone.Request // without a Point for --s3
	S3Path      string             // /BUCKET/PREFIX, under which S3 clients find the source; empty: it is mounted
	Placement   job.Placement
	JobDir      string
	JoinTimeout time.Duration
}

func (e Env) runCommand() *cli.Command {
	command := cli.Command{
		Name:      "run",
		Usage:     "run a program with a cache of its own, on one host or on all hosts of a job",
		UsageText: runUsage,
		Description: "It mounts SOURCE, runs PROGRAM, stores what was written, and unmounts. It takes the flags of goosefs mount, and writing needs -o rw.\n" +
			"Under srun or torchrun the hosts of the job form one cache, and stay until all are done. They need a folder in common, such as\n" +
			"the home folder. The cache is then in $TMPDIR by default.\n\n" +
			"Signals go to PROGRAM. The exit code is that of PROGRAM, or 125 if the cache cannot start or something is not stored.\n\n" +
			"Examples:\n" +
			"  goosefs run s3://bucket/data /tmp/data -- python train.py\n" +
			"  srun -N 16 goosefs run s3://bucket/exp /tmp/exp --cache /nvme/$USER -o rw -- python train.py\n" +
			"  goosefs run --s3 s3://bucket/data -- python query.py",
		Flags: slices.Concat([]cli.Flag{
			&cli.BoolFlag{Name: "s3", DisableDefaultText: true, Usage: "mount nothing; give the program an S3 endpoint and credentials by AWS_* variables"},
			&cli.BoolFlag{Name: "standalone", DisableDefaultText: true, Usage: "ignore the variables of Slurm and torchrun: this task has a cache of its own"},
			&cli.StringFlag{Name: "job-dir", EnvVars: []string{"GOOSEFS_JOB_DIR"}, DefaultText: "~/.local/state/goosefs/jobs", Usage: "the hosts of a job find each other in this shared folder, `DIR`"},
			&cli.DurationFlag{Name: "join-timeout", Value: time.Minute, Usage: "how long to wait for the other hosts and tasks, a `TIME`"},
		}, requestFlags()),
	}
	// The parser does not report where "--" stood, so the program is split off before it runs.
	parser := command
	command.SkipFlagParsing, command.Action = true, func(c *cli.Context) error {
		own, program := c.Args().Slice(), []string(nil)
		if i := slices.Index(own, "--"); i >= 0 {
			own, program = own[:i], own[i+1:]
		}
		own, err := shell.ReorderFlags(append(slices.Clip(parser.Flags), cli.HelpFlag), own)
		if err != nil {
			return runUsageError(err)
		}
		if slices.Contains(own, "--help") || slices.Contains(own, "-h") {
			return cli.ShowSubcommandHelp(c)
		}
		parser.Action = func(c *cli.Context) error { return e.runTask(c, program) }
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

func (e Env) runTask(c *cli.Context, program []string) error {
	environ := append(os.Environ(), runConfVariable+"="+clusterVariables()) // before the request makes the paths in it absolute
	switch {
	case len(program) == 0:
		return runUsageError(errors.New("name the program after --"))
	case c.Bool("s3") && c.NArg() != 1:
		return runUsageError(errors.New("with --s3, name the source and no mount point"))
	case !c.Bool("s3") && c.NArg() != 2:
		return runUsageError(errors.New("name the source and the mount point, or use --s3"))
	}
	r, err := e.runRequestOf(c)
	if err != nil {
		return cli.Exit("goosefs run: "+err.Error(), 2)
	}
	code, err := job.Task{
		Placement: r.Placement, Name: r.Mount.Source + "\x00" + r.Mount.Point, Program: program, Environ: environ,
		Say: func(format string, args ...any) { fmt.Fprintf(c.App.ErrWriter, "goosefs run: "+format+"\n", args...) },
		StartServer: func(listener *os.File) (*exec.Cmd, error) {
			return background.Start([]string{serveRun, r.Mount.Shown(), r.Mount.Point}, r, listener)
		},
	}.Run()
	switch {
	case err != nil:
		return cli.Exit("goosefs run: "+err.Error(), code)
	case code != 0:
		return cli.Exit("", code)
	}
	return nil
}

// runRequestOf reads the command line and the launcher's variables.
func (e Env) runRequestOf(c *cli.Context) (r runRequest, err error) {
	r = runRequest{Placement: job.Alone(), JobDir: c.String("job-dir"), JoinTimeout: c.Duration("join-timeout")}
	if r.JoinTimeout < time.Second {
		return r, errors.New("--join-timeout must be at least 1s")
	}
	if !c.Bool("standalone") {
		if r.Placement, err = job.Detect(os.Getenv); err != nil {
			return r, err
		}
	}
	options, err := optionLists(c)
	if err != nil {
		return r, err
	}
	point := c.Args().Get(1)
	if c.Bool("s3") {
		point = "/" // for Parse and Absolute, which want one
	}
	if r.Mount, err = standalone.Parse(c.Args().First(), point, options, e.Properties, false); err != nil {
		return r, err
	}
	if r.Mount.Cache == "" && r.Placement.Job != "" { // the home folder of a job's hosts is a network file system
		r.Mount.Cache = filepath.Join(cmp.Or(os.Getenv("SLURM_TMPDIR"), os.TempDir()), fmt.Sprint("goosefs-cache-", os.Geteuid()))
		if err := wire.PrivateFolder(r.Mount.Cache); err != nil {
			return r, fmt.Errorf("cannot use the folder for the cache: %w; --cache names another one", err)
		}
	}
	if r.Mount, err = r.Mount.Absolute(); err != nil {
		return r, err
	}
	if c.Bool("s3") {
		r.Mount.Point = ""
		if r.S3Path, err = s3Path(r.Mount); err != nil {
			return r, err
		}
	}
	r.JobDir, err = filepath.Abs(cmp.Or(r.JobDir, filepath.Join(cmp.Or(os.Getenv("XDG_STATE_HOME"), os.Getenv("HOME")+"/.local/state"), "goosefs", "jobs")))
	return r, err
}

// s3Path returns the bucket and prefix under which S3 clients find a source: its URI's host and path, or the name of a folder.
func s3Path(r standalone.Request) (string, error) {
	if _, _, cluster := r.Cluster(); cluster {
		return "", errors.New("--s3 is not for a cluster, which serves S3 by goosefs proxy")
	}
	if r.Frozen() {
		return "", errors.New("--s3 serves the source as it is now; a snapshot needs a mount")
	}
	var at string
	if folder, local := master.LocalFolder(r.Source); local {
		at = filepath.Base(folder)
	} else {
		_, rest, _ := strings.Cut(r.Source, "://")
		authority, prefix, _ := strings.Cut(rest, "/")
		host := url.URL{Host: authority[strings.LastIndex(authority, "@")+1:]}
		at = host.Hostname() + "/" + prefix
	}
	if at = path.Clean("/" + at); at == "/" {
		return "", fmt.Errorf("--s3: %s has no name that could be that of a bucket", r.Shown())
	}
	return at, nil
}

// serveRunCommand is what the first task of a host starts.
func (e Env) serveRunCommand() *cli.Command {
	return &cli.Command{
		Name: serveRun, Hidden: true, Usage: "serve the tasks of goosefs run on this host",
		Description: "goosefs run runs this by itself.\n\nExamples:\n  goosefs serve-job s3://bucket /tmp/data",
		Action: func(c *cli.Context) error {
			var r runRequest
			socket, ok := background.Started(&r, syscall.S_IFSOCK)
			if !ok {
				return cli.Exit("goosefs run runs this by itself; see goosefs run --help", 2)
			}
			listener, err := net.FileListener(socket)
			if err = errors.Join(err, socket.Close()); err != nil {
				return exit(err)
			}
			return exit(e.supervise().serveTasks(listener, r))
		},
	}
}

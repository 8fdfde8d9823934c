package run

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"time"
	"unicode/utf8"

	"goosefs/internal/client"
	"goosefs/internal/conf"
	"goosefs/internal/wire"
	"goosefs/internal/wire/paths"
	"goosefs/roles/cmdline"
	"goosefs/roles/daemon"
	"goosefs/roles/master"
	"goosefs/roles/mount"
	"goosefs/ufs/scheme"

	"github.com/urfave/cli/v2"
	"golang.org/x/sys/unix"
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
	Task     Request
	Handover *Handover // of the server's predecessor; nil: it has none
}

// Command is goosefs run.
func Command(e daemon.Env) *cli.Command {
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
		}, mount.RequestFlags()),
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
		parser.Action = func(c *cli.Context) error { return runCommandTask(c, e, own[:len(own)-c.NArg()], program) }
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

// runCommandTask is one goosefs run. flags are its own, as typed.
func runCommandTask(c *cli.Context, e daemon.Env, flags, program []string) error {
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
	if t.runRequest, err = runRequestOf(c, e, c.Args().First()); err == nil && c.Bool("s3") && c.NArg() > 1 {
		t.program, err = nestedRun(c, e, flags, program)
	}
	if err != nil {
		return cli.Exit("goosefs run: "+err.Error(), 2)
	}
	result := t.run()
	if result.Err != nil {
		t.say("%v", result.Err)
	}
	if result.Interrupted {
		DieOfInterrupt()
	}
	if result.Code != 0 {
		return cli.Exit("", result.Code)
	}
	return nil
}

// nestedRun returns the program of a run with several sources. Each source has a cache of its own, so that is a run for the other ones.
func nestedRun(c *cli.Context, e daemon.Env, flags, program []string) ([]string, error) {
	served := map[string]string{}
	for _, source := range c.Args().Slice() {
		r, err := runRequestOf(c, e, source)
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
func runRequestOf(c *cli.Context, e daemon.Env, source string) (r runRequest, err error) {
	t := &r.Task
	if t.Placement, t.Timeout = Alone(), c.Duration("join-timeout"); t.Timeout < time.Second {
		return r, errors.New("--join-timeout must be at least 1s")
	}
	switch p, err := DetectLauncher(os.Getenv); {
	case c.Bool("standalone"):
		t.Job = p.Job // which still ends what it leaves behind
	case err != nil:
		return r, err
	default:
		t.Placement = p
	}
	options, err := mount.OptionLists(c)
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

// ServeCommand is what the first task of a host starts.
func ServeCommand(e daemon.Env) *cli.Command {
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
				return daemon.Exit(err)
			}
			listener, err := net.FileListener(s.socket)
			if err != nil {
				return daemon.Exit(err)
			}
			if s.resumes() {
				r.Mount.Cache = filepath.Dir(s.Folder)
				r.Task.Cache, r.Task.Placement = r.Mount.Cache, r.Task.OnOneHost()
			}
			e = daemon.Supervise(e)
			return daemon.Exit(serveTasks(e, listener, r, s))
		},
	}
}

// askOf returns what runs must have in common to share a cache; see [Request]. Keys are no part of it: they are all the same user's.
func askOf(r mount.Request, ownCache bool, at string) map[string]string {
	fuse := slices.DeleteFunc(slices.Clone(r.Fuse), func(option string) bool { return option == "ro" || option == "rw" })
	slices.Sort(fuse)
	ask := map[string]string{
		"source":           strings.TrimRight(r.Source, "/"),
		"store or cluster": storeOf(r),
		"right to write":   fmt.Sprint(r.Writable),
		"snapshot":         r.Snapshot + "\x00" + at,
		"options":          fmt.Sprintf("%q %q %q %v %v %v", slices.Compact(fuse), r.Options, slices.Sorted(slices.Values(r.Properties)), r.Refresh, r.Size, r.NoImage),
	}
	if ownCache {
		ask["--cache"] = r.Cache
	}
	return ask
}

// storeOf returns what the environment adds to the name of a source. It does not connect.
func storeOf(r mount.Request) string {
	if _, _, inCluster := r.Cluster(); inCluster {
		return clusterVariables()
	}
	u, _, err := scheme.Open(r.Source, r.Options)
	if err != nil { // the server reports it
		return ""
	}
	if closer, ok := u.(io.Closer); ok {
		defer closer.Close()
	}
	if store, ok := u.(interface{ Endpoint() string }); ok {
		return store.Endpoint()
	}
	return os.Getenv("HADOOP_CONF_DIR")
}

// timeAsked returns the option at of a request. One such as "2h ago" is the same only within a job.
func timeAsked(r mount.Request, options []string, job string) string {
	typed := regexp.MustCompile(`(?:^|,)at=([^,]*)`).FindAllStringSubmatch(strings.Join(options, ","), -1)
	if r.At.IsZero() || len(typed) == 0 {
		return ""
	}
	text := typed[len(typed)-1][1]
	if later, _ := conf.ParseInstant(text, time.Now().Add(time.Hour)); later.Equal(r.At) || job == "" {
		return conf.FormatInstant(r.At)
	}
	return text + "\x00" + job
}

// runTask is the part of goosefs run that stays with the user's program.
type runTask struct {
	runRequest
	program []string
	say     func(format string, args ...any)

	environ []string    // of the program
	undo    S3Variables // takes back what an outer run with --s3 has changed in it
	outer   []S3Source  // those of that run
}

// newRunTask keeps the environment for the program. This process and its server then see the user's own store again, and not the endpoint of an
// outer run.
func newRunTask(program []string, say func(string, ...any)) *runTask {
	t := &runTask{program: program, say: say, environ: append(os.Environ(), runConfVariable+"="+clusterVariables())}
	t.undo, t.outer = ParseS3Source(t.environ).Undo()
	for name, value := range t.undo {
		if os.Unsetenv(name); value != "" {
			os.Setenv(name, value)
		}
	}
	return t
}

func (t *runTask) run() Result {
	if t.Task.Apart != "" {
		t.say("%s: %s", Apart, t.Task.Apart)
	}
	history := History(filepath.Join(t.Mount.Cache, fmt.Sprint(".jobs-", os.Geteuid())))
	t.Task = history.Adjust(t.Task)
	return Task{
		Request: t.Task, Socket: SocketFor(cmp.Or(t.Mount.Point, fmt.Sprint(t.Task.Ask))), Say: t.say,
		StartServer: func(l Launch) (*exec.Cmd, error) {
			r := t.runRequest
			r.Handover = l.Handover
			return mount.StartInBackground([]string{serveRun, r.Mount.Shown(), r.Mount.Point}, r, l.Files...)
		},
		Prepare: func(offer Offer) (Program, error) {
			if history.Note(t.Task); offer.Shared {
				t.say("sharing the cache of %s that an earlier run has started in %s", t.Mount.Shown(), offer.Folder)
			}
			p := Program{Args: t.program, Environ: append(t.environ, folderVariable(t.Mount, offer.Folder))}
			if t.S3Path != "" {
				return t.withEndpoint(p, offer.Folder)
			}
			return t.inMount(p)
		},
	}.Run()
}

// inMount completes a program that gets a mount. If its working folder is one that the mount covers, it gets the mount's of that name.
func (t *runTask) inMount(p Program) (Program, error) {
	point := t.Mount.Point
	if err := checkMounted(point); err != nil {
		return p, err
	}
	if dir, err := syscall.Getwd(); err == nil && paths.Within(dir, point) {
		if info, err := os.Stat(dir); err != nil || !info.IsDir() {
			return p, fmt.Errorf("the working folder %s is below the mount point, and %s has no such folder; start in another one", dir, t.Mount.Shown())
		}
		p.Dir = dir
	}
	if t.Mount.Writable {
		p.Writes = MountPoint(point)
	}
	p.Ended = func() { leaveFiles(point) }
	return p, nil
}

// leaveFiles lets go of what this process had only for its program. The other end of a pipe would wait for it, and so would the unmount.
func leaveFiles(point string) {
	os.Chdir("/")
	null, err := os.OpenFile(os.DevNull, os.O_RDWR, 0)
	if err != nil {
		return
	}
	defer null.Close()
	for fd := range 3 {
		if target, _ := os.Readlink(fmt.Sprint("/proc/self/fd/", fd)); fd != syscall.Stderr || point != "" && paths.Within(target, point) {
			unix.Dup3(int(null.Fd()), fd, 0)
		}
	}
}

// The variables by which goosefs fs, as the program of goosefs run, finds the job's cluster. GOOSEFS_CONF_DIR would also reconfigure the
// program's other clients and mounts.
const (
	runFolderVariable = "GOOSEFS_RUN_FOLDER" // the folder of the job's cache on this host
	runConfVariable   = "GOOSEFS_RUN_CONF"   // [clusterVariables] when the program started
)

// folderVariable names the folder of a run's cache for its program. The mount of another cluster hides the folder of an outer run.
func folderVariable(r mount.Request, folder string) string {
	if _, _, inCluster := r.Cluster(); inCluster {
		folder = ""
	}
	return runFolderVariable + "=" + folder
}

// clusterVariables returns the values of the variables that choose a cluster.
func clusterVariables() string {
	var values []string
	for _, name := range []string{"GOOSEFS_CONFIG_FILE", "GOOSEFS_CONF_DIR", "GOOSEFS_HOME", "GOOSEFS_MASTERS", "GOOSEFS_MASTER_HOSTNAME"} {
		values = append(values, os.Getenv(name))
	}
	return strings.Join(values, ":")
}

// Folder returns the folder of the goosefs run that this process belongs to. It is empty if there is none, or if the program has chosen
// another cluster, by flags or by changing the variables.
func Folder(e daemon.Env) string {
	folder := os.Getenv(runFolderVariable)
	if folder == "" || os.Getenv(runConfVariable) != clusterVariables() {
		return ""
	}
	noFile := map[string]string{"GOOSEFS_CONFIG_FILE": os.DevNull}
	flags, _, err := conf.Load(conf.Input{Args: e.Properties, Env: func(name string) string { return noFile[name] }, Role: conf.RoleUser})
	if err != nil || flags.NamesCluster() || flags.File() != os.DevNull || flags.Set("goosefs.master.rpc.port") {
		return "" // the command reports an error
	}
	return folder
}

// withJobRemedy replaces the remedy for parked changes, which assumes a cluster that still runs.
func withJobRemedy(err error) error {
	var stuck *client.StuckError
	if !errors.As(err, &stuck) || stuck.Left.Total().Parked == 0 {
		return err
	}
	left := stuck.Left.Total()
	reason, _, _ := strings.Cut(left.Reason, ": to choose one, run ")
	carryOut := "\n    goosefs fs resolve --keep goosefs /   # carries them out; the source's versions are lost"
	if slices.ContainsFunc(stuck.Left.Changes, client.LoggedChange.Lost) {
		carryOut = ""
	}
	return fmt.Errorf(`%d of %d pending changes are parked: %s
To decide them, repeat this goosefs run, for this source alone, with one of these programs after --:
    goosefs fs resolve                    # lists them%s
    goosefs fs resolve --keep store /     # drops them; the job's versions are lost`, left.Parked, left.Changes, reason, carryOut)
}

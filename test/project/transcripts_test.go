package project

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"goosefs/internal/host"
	"goosefs/roles"
	"goosefs/roles/cmdline"
	"goosefs/roles/daemon"
	"goosefs/test/need"
	"goosefs/test/program"
	"goosefs/test/shelltest"

	"github.com/cockroachdb/datadriven"
	"github.com/urfave/cli/v2"
)

// asProgram is the environment variable that makes the test binary goosefs.
const asProgram = "TEST_BINARY_IS_GOOSEFS"

func TestMain(m *testing.M) {
	if os.Getenv(asProgram) != "" {
		_ = os.WriteFile("/proc/self/comm", []byte("goosefs"), 0) // as main does
		os.Exit(roles.Run(testBuild(), os.Args, os.Stdin, os.Stdout, os.Stderr))
	}
	os.Exit(m.Run())
}

// testBuild is the build that the program claims to be in these tests.
func testBuild() daemon.Build { return daemon.Build{Version: "2.1.0-dev", Release: "0.8.0-dev"} }

// atRoot makes the top folder of the project the working folder for the rest of a test.
func atRoot(t *testing.T) {
	if _, err := os.Stat("go.mod"); err != nil {
		t.Chdir("../..")
	}
}

// TestTranscripts plays every file of testdata by processes of their own, each file in a folder and on a loopback address
// of its own. go test ./test/project ./roles/shell -rewrite writes the transcripts anew.
func TestTranscripts(t *testing.T) {
	files, err := filepath.Glob("testdata/*.txt")
	if err != nil || len(files) == 0 {
		t.Fatalf("no transcripts: %v", err)
	}
	for i, file := range files {
		t.Run(strings.TrimSuffix(filepath.Base(file), ".txt"), func(t *testing.T) {
			t.Parallel()
			pid := os.Getpid()
			s := &scene{t: t, dir: t.TempDir(), host: fmt.Sprintf("127.%d.%d.%d", 130+i, pid>>8&255, 1+pid%254), running: make(map[string]*process)}
			if err := os.MkdirAll(filepath.Join(s.dir, "conf"), 0o755); err != nil {
				t.Fatal(err)
			}
			shelltest.Play(t, file, s.run, s.directive)
		})
	}
}

// scene is where a transcript plays. $DIR and $HOST stand for its folder and address, in what is typed and printed.
type scene struct {
	t         *testing.T
	dir, host string
	env       []string            // more of it, NAME=VALUE
	user      *syscall.Credential // of the processes; nil: the test's
	running   map[string]*process // by command
}

// process is a goosefs that runs beside the transcript.
type process struct {
	cmd  *exec.Cmd
	out  *program.Output
	done chan struct{}
}

// command is a goosefs without any configuration but that of the scene.
func (s *scene) command(words ...string) *exec.Cmd {
	for i, word := range words {
		words[i] = s.placed(word)
	}
	env := slices.DeleteFunc(os.Environ(), func(v string) bool { return strings.HasPrefix(v, "GOOSEFS_") })
	return &exec.Cmd{
		Path: "/proc/self/exe", Args: append([]string{"goosefs"}, words...), Dir: s.dir,
		Env:         slices.Concat(env, []string{asProgram + "=1", "HOME=" + s.dir, "GOOSEFS_CONF_DIR=" + filepath.Join(s.dir, "conf")}, s.env),
		SysProcAttr: &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGTERM, Credential: s.user},
	}
}

// placed is a text with the folder and address of the scene.
func (s *scene) placed(text string) string {
	return strings.NewReplacer("$DIR", s.dir, "$HOST", s.host).Replace(text)
}

func (s *scene) run(words ...string) (stdout, stderr string, code int) {
	cmd := s.command(words...)
	var out, errOut bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, &errOut
	if err := cmd.Start(); err != nil {
		s.t.Fatalf("goosefs %s: %v", strings.Join(words, " "), err)
	}
	limit := time.AfterFunc(time.Minute, func() { cmd.Process.Kill() })
	cmd.Wait()
	if !limit.Stop() {
		s.t.Fatalf("goosefs %s does not end:\n%s%s", strings.Join(words, " "), &out, &errOut)
	}
	text := s.same(out.String())
	if (words[0] == "bench" || words[0] == "runUfsIOTest") && cmd.ProcessState.Success() {
		text = unmeasured(text)
		errOut.Reset() // it says how far it is
	}
	return text, s.same(errOut.String()), cmd.ProcessState.ExitCode()
}

// directive sets the scene:
//
//	file path=P                  with its text below
//	environment                  variables of all processes from now on, a line each
//	files [under=P]              the names of all files
//	start until=TEXT             starts the process of the command line below, and prints the line that has the text
//	stop                         ends the process of the command line below by SIGINT, and prints its last line and exit code
//	need fuse | root             the rest wants a FUSE mount, or users to choose from
//	nobody                       all processes from now on are those of a user without rights
func (s *scene) directive(t *testing.T, d *datadriven.TestData) string {
	text := func(key string) string {
		var v string
		if d.HasArg(key) {
			d.ScanArgs(t, key, &v)
		}
		return v
	}
	switch d.Cmd {
	case "file":
		path := filepath.Join(s.dir, text("path"))
		content := s.placed(d.Input) + "\n"
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(content), 0o644)); err != nil {
			t.Fatal(err)
		}
	case "environment":
		s.env = strings.Split(s.placed(d.Input), "\n")
	case "files":
		return s.files(text("under"))
	case "need":
		if d.HasArg("root") {
			program.Need(t, os.Chown(s.dir, 0, 0))
			return ""
		}
		need.Mount(t)
	case "nobody":
		if err := os.Chmod(filepath.Dir(s.dir), 0o755); err != nil {
			t.Fatal(err)
		}
		s.user = &syscall.Credential{Uid: 65534, Gid: 65534}
	case "start":
		return s.start(d.Input, strings.ReplaceAll(text("until"), "_", " "))
	case "stop":
		return s.stop(d.Input)
	default:
		d.Fatalf(t, "unknown directive %s", d.Cmd)
	}
	return ""
}

func (s *scene) files(under string) string {
	var names strings.Builder
	err := filepath.WalkDir(filepath.Join(s.dir, under), func(path string, d os.DirEntry, err error) error {
		if err == nil && !d.IsDir() {
			fmt.Fprintln(&names, strings.TrimPrefix(path, s.dir+"/"))
		}
		return err
	})
	if err != nil {
		s.t.Fatal(err)
	}
	return names.String()
}

func (s *scene) start(line, until string) string {
	words, err := shelltest.Words(line)
	if err != nil {
		s.t.Fatal(err)
	}
	p := &process{cmd: s.command(words...), out: &program.Output{}, done: make(chan struct{})}
	p.cmd.Stdout, p.cmd.Stderr = p.out, p.out
	if err := p.cmd.Start(); err != nil {
		s.t.Fatal(err)
	}
	go func() {
		p.cmd.Wait()
		close(p.done)
	}()
	s.running[line] = p
	s.t.Cleanup(func() { p.end(syscall.SIGTERM) })
	for end := time.Now().Add(time.Minute); ; time.Sleep(5 * time.Millisecond) {
		for said := range strings.Lines(p.out.String()) {
			if strings.Contains(said, until) && strings.HasSuffix(said, "\n") {
				return s.same(said)
			}
		}
		select {
		case <-p.done:
			s.t.Fatalf("goosefs %s ended:\n%s", line, p.out)
		default:
		}
		if time.Now().After(end) {
			s.t.Fatalf("goosefs %s does not say %q:\n%s", line, until, p.out)
		}
	}
}

func (s *scene) stop(line string) string {
	p := s.running[line]
	if p == nil {
		s.t.Fatalf("goosefs %s was not started", line)
	}
	p.end(syscall.SIGINT)
	return s.same(p.out.Tail(2)) + fmt.Sprintf("exit %d\n", p.cmd.ProcessState.ExitCode())
}

// end sends the process a signal, and waits for its end, but not forever.
func (p *process) end(by syscall.Signal) {
	p.cmd.Process.Signal(by)
	select {
	case <-p.done:
	case <-time.After(time.Minute):
		p.cmd.Process.Kill()
		<-p.done
	}
}

// same is output without what differs from one run to the next.
func (s *scene) same(out string) string {
	out = strings.NewReplacer(s.dir, "$DIR", s.host, "$HOST").Replace(out)
	// The files of whoever runs the test are listed as root's. A number without a name is printed as it is.
	owner, group := strconv.Itoa(os.Geteuid()), strconv.Itoa(os.Getegid())
	ownerName, _ := host.UserName(owner)
	groupName, _ := host.GroupName(group)
	out = strings.ReplaceAll(out, fmt.Sprintf("%-15s%-15s", cmp.Or(ownerName, owner), cmp.Or(groupName, group)), fmt.Sprintf("%-15s%-15s", "root", "root"))
	for _, r := range []struct{ pattern, with string }{
		{`time=\S+ `, ""},
		{`facts\.version=.*`, "…"},
		{`journal_dump-\d+`, "journal_dump-N"},
		{`(?m)^\d+ commands$`, "N commands"}, // the end of a job may be missing
		{`backup-20[\d-]+`, "backup-DATE-N"},
		{`\b\d\d-\d\d-20\d\d \d\d:\d\d:\d\d:\d{3}`, "DATE AND TIME          "},
		{`\b20\d\d-\d\d-\d\d[ T]\d\d:\d\d(:\d\d)?`, "DATE"},
		{`\bGFS[A-Z2-7]{17}\b`, "GFSxxxxxxxxxxxxxxxxx"},
		{`(valid until )20[\d-]+\.`, "$1…"},
		{`(SECRET_ACCESS_KEY=).*`, "$1…"},
		{`time: \d+ms`, "time: Tms"},
		{`(?m)(Uptime: ).*`, "$1…"},
		{`\b(job|job stat|pid|PID:|process) \d+`, "$1 N"},
		{`cache-[0-9a-f]{8}\b`, "cache-N"},
		{`capacity=\d[^,]*, used=\d[^,]*`, "capacity=…, used=…"},
		{`\b127\.[1-9]\d*\.\d+\.`, "127.x.y."},
		{`\$HOST  +`, "$$HOST  "},
		{`(?m)\b\d+s( ago|$)`, "T$1"},
		{`\d+ processors?`, "N processors"},
	} {
		out = regexp.MustCompile(r.pattern).ReplaceAllString(out, r.with)
	}
	return out
}

// unmeasured is a report of goosefs bench without its figures.
func unmeasured(report string) string {
	report = regexp.MustCompile(`\((ext4|overlay|tmpfs|xfs|btrfs)\)`).ReplaceAllString(report, "(FILE SYSTEM)")
	report = regexp.MustCompile(`\b\d[\d,.]*`).ReplaceAllString(report, "N")
	return regexp.MustCompile(`  +`).ReplaceAllString(report, " ")
}

// TestEveryCommandHasATranscript wants each command that the help of the program, or of a command, lists to be played in a
// transcript, and its help to have an example.
func TestEveryCommandHasATranscript(t *testing.T) {
	atRoot(t)
	app := roles.NewApp(testBuild(), nil, nil, nil, nil)
	played := make(map[string]bool)
	for _, line := range transcribed(t) {
		words, err := shelltest.Words(line)
		if err != nil {
			t.Fatal(err)
		}
		words, _ = cmdline.SplitProperties(words)
		played[commandOf(app.Commands, words)] = true
	}
	var walk func(above string, list []*cli.Command)
	walk = func(above string, list []*cli.Command) {
		for _, c := range list {
			name := strings.TrimSpace(above + " " + c.Name)
			if !strings.Contains(c.Description, "Example") {
				t.Errorf("goosefs %s --help has no example", name)
			}
			if len(c.Subcommands) > 0 {
				walk(name, c.Subcommands)
			} else if !played[name] {
				t.Errorf("goosefs %s has no transcript: add one to roles/shell/testdata, or to testdata if it runs processes, and run go test ./test/project ./roles/shell -rewrite", name)
			}
		}
	}
	walk("", app.Commands)
}

// TestFluidsContainersHaveATranscript wants the containers that docs/internals/fluid-controller.md lists to be started in a transcript.
func TestFluidsContainersHaveATranscript(t *testing.T) {
	atRoot(t)
	page, err := os.ReadFile("docs/internals/fluid-controller.md")
	if err != nil {
		t.Fatal(err)
	}
	rows := regexp.MustCompile("(?m)^\\| `/entrypoint.sh ([^`]+)`").FindAllStringSubmatch(string(page), -1)
	if len(rows) < 5 {
		t.Errorf("docs/internals/fluid-controller.md lists %d containers only: this test no longer finds them", len(rows))
	}
	lines := transcribed(t)
	for _, row := range rows {
		if !slices.Contains(lines, "entrypoint "+row[1]) {
			t.Errorf("goosefs entrypoint %s has no transcript", row[1])
		}
	}
}

// transcribed are the command lines of all transcripts, without goosefs.
func transcribed(t *testing.T) (lines []string) {
	ours, err := filepath.Glob("test/project/testdata/*.txt")
	shells, err2 := filepath.Glob("roles/shell/testdata/*.txt")
	if err = errors.Join(err, err2); err != nil || len(ours) == 0 || len(shells) == 0 {
		t.Fatalf("no transcripts: %v", err)
	}
	for _, file := range append(ours, shells...) {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		input := false
		for line := range strings.Lines(string(text)) {
			switch line = strings.TrimSpace(line); {
			case transcribedLine.MatchString(line):
				input = true
			case line == "----":
				input = false
			case input:
				lines = append(lines, line)
			}
		}
	}
	return lines
}

// transcribedLine begins the command lines of a transcript.
var transcribedLine = regexp.MustCompile(`^(goosefs( lines=\d+)?|start until=.*)$`)

// commandOf is the whole name of the command in words.
func commandOf(list []*cli.Command, words []string) string {
	for _, c := range list {
		if len(words) > 0 && c.HasName(words[0]) {
			return strings.TrimSpace(c.Name + " " + commandOf(c.Subcommands, words[1:]))
		}
	}
	return ""
}

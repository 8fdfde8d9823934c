package project

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"goosefs/roles"
)

// goosefs runs a command line of the program, without any configuration of this host.
func goosefs(t *testing.T, args ...string) (stdout, stderr string, code int) {
	t.Helper()
	for _, name := range []string{"GOOSEFS_CONFIG_FILE", "GOOSEFS_HOME", "GOOSEFS_JAVA_OPTS", "GOOSEFS_MASTER_JAVA_OPTS"} {
		t.Setenv(name, "")
	}
	t.Setenv("GOOSEFS_CONF_DIR", t.TempDir())
	t.Setenv("HOME", t.TempDir())
	var out, errOut bytes.Buffer
	code = roles.Run(testBuild(), append([]string{"goosefs"}, args...), strings.NewReader(""), &out, &errOut)
	return out.String(), errOut.String(), code
}

// -s protects what is there wherever it stands, and a word that means nothing stops a command that deletes.
func TestFormatKeepsWhatIsThere(t *testing.T) {
	for _, c := range []struct {
		args string
		code int
		kept bool
	}{
		{"formatMaster all -s", 2, true},
		{"formatMaster all", 2, true},
		{"formatJournal -- -s", 2, true},
		{"formatMaster -s", 0, true},
		{"formatMaster --s", 0, true},
		{"formatMaster -S", 2, true},
		{"formatMaster", 0, false},
	} {
		journal := t.TempDir()
		file := filepath.Join(journal, "1.wal")
		if err := os.WriteFile(file, []byte("x"), 0o600); err != nil {
			t.Fatal(err)
		}
		args := append(strings.Fields(c.args), "-Dgoosefs.master.journal.folder="+journal, "-Dgoosefs.master.metastore.dir="+t.TempDir())
		stdout, stderr, code := goosefs(t, args...)
		_, err := os.Stat(file)
		if code != c.code || (err == nil) != c.kept {
			t.Errorf("%s: exit code %d, want %d; journal kept: %v, want %v\n%s%s", c.args, code, c.code, err == nil, c.kept, stdout, stderr)
		}
	}
}

func TestCommandLine(t *testing.T) {
	dir := t.TempDir()
	for _, c := range []struct {
		args, says string
		code       int
	}{
		{"down now --dir " + dir, `down: unexpected "now"`, 2},
		{"local /a /b --workers 2", `local: unexpected "/b"`, 2},
		{"fuse /mnt/x / /more -o ro", "usage: goosefs fuse", 2},
		{"mount s3://bucket", "usage: goosefs mount SOURCE MOUNTPOINT", 2},
		{"mount --size 1 s3://bucket /mnt/x -o rw", "goosefs mount: option size: 1 is too small", 2},
		{"run s3://bucket /mnt/x python", "name the program after --", 2},
		{"run s3://bucket -- python train.py", "name the source and the mount point", 2},
		{"run --s3 s3://bucket /mnt/x -- true", "with --s3, name sources and no mount point", 2},
		{"run --s3 goosefs://m1/data --standalone -- true", "--s3 is not for a cluster", 2},
		{"run s3://bucket /mnt/x --cache /caf\xe9 -- true", `"/caf\xe9" is not UTF-8`, 2},
		{"run s3://bucket /mnt/x --standalone --vfs-cache-max-size 1 -- ls --size", "goosefs run: option size: 1 is too small", 2},
		{"run s3://bucket /mnt/x --foreground -- true", "unknown flag --foreground", 2},
		{"run --help", "srun -N 16", 0},
		{"local s3:/bucket --dir " + dir, "s3:/bucket is neither a folder nor a URI", 2},
		{"local nosuch://bucket --dir " + dir, "nosuch", 1},
		{"unmount " + dir, "nothing is mounted at", 1},
		{"umount /proc", "is no mount of goosefs", 1},
		{"master start", `master: unexpected "start"; the command takes no arguments`, 2},
		{"worker start", `worker: unexpected "start"; the command takes no arguments`, 2},
		{"bench namespace x --json", `unexpected "x"`, 2},
		{"up x --help", "goosefs up -f dataset.yaml", 0},
		{"up --dirr x", "goosefs up: unknown flag --dirr; did you mean --dir?\nUsage: goosefs up", 2},
		{"up --dir", "goosefs up: flag --dir needs a value", 2},
		{"up --dir " + dir + " -f " + dir + "/a,b.yaml", "stat " + dir + "/a,b.yaml: no such file or directory", 1},
		{"--version", testBuild().Version, 0},
		{"-v", testBuild().Version, 0},
		{"version", testBuild().Version, 0},
		{"completion tcsh", "completion: write bash, zsh or fish", 2},
		{"man nothing", `man: no page of "nothing"`, 2},
		{"man fs", `goosefs fs unmount`, 0},
		{"apply", "apply: name a manifest by -f", 2},
		{"systemd render --out x", "systemd render: name manifests by -f and a folder by --out", 2},
		{"systemd folders fuse", "systemd folders: write master or worker", 2},
		{"systemd units", "systemd units: name a folder by --out", 2},
		{"formatmastr", `goosefs: unknown command "formatmastr". goosefs --help lists`, 2},
		{"mastr", "Did you mean master?", 2},
		{"fs umount --help", "goosefs fs unmount /hbase", 0},
		{"fs unmout /x", "Did you mean unmount?", 255},
		{"fs rmm /x", "rmm is an unknown command.\nUsage", 255},
		{"ns delte x", "delte is an unknown command.\nUsage", 255},
	} {
		stdout, stderr, code := goosefs(t, strings.Fields(c.args)...)
		if code != c.code || !strings.Contains(stdout+stderr, c.says) {
			t.Errorf("goosefs %s: exit code %d, want %d; want %q in\n%s%s", c.args, code, c.code, c.says, stdout, stderr)
		}
	}
}

func TestErrorsHideSignatures(t *testing.T) {
	const url = "https://account.blob.core.windows.net/box?sv=2024-11-04&sr=c&sig=hidden"
	for _, args := range [][]string{{"status", url}, {"umount", url}, {url}} {
		if out, errOut, code := goosefs(t, args...); code == 0 || !strings.Contains(errOut, "sr=c") || strings.Contains(out+errOut, "hidden") {
			t.Errorf("%v: exit code %d, output %q, errors %q", args, code, out, errOut)
		}
	}
}

// A link to the program does what the script of its name does.
func TestLinks(t *testing.T) {
	for link, says := range map[string]string{"/entrypoint.sh": "entrypoint: name a service", "/opt/goosefs-fuse": "goosefs goosefs-fuse",
		"/sbin/mount.goosefs": "usage: goosefs mount", "/sbin/umount.fuse.goosefs-fuse": "usage: goosefs umount"} {
		var out bytes.Buffer
		if code := roles.Run(testBuild(), []string{link}, strings.NewReader(""), &out, &out); code == 0 || !strings.Contains(out.String(), says) {
			t.Errorf("%s: exit code %d, %s", link, code, out.String())
		}
	}
}

// The help of fs mount has the options of each kind of under file system.
func TestMountHelp(t *testing.T) {
	out, _, code := goosefs(t, "fs", "mount", "--help")
	for _, want := range []string{"s3://", "aws.secretKey", "cosn://", "fs.cosn.bucket.region", "hdfs://", "dfs.replication", "goosefs.underfs.web.titles"} {
		if code != 0 || !strings.Contains(out, want) {
			t.Errorf("exit code %d, and the help does not name %s", code, want)
		}
	}
}

// The program names the release that the changelog describes first.
func TestReleaseIsThatOfTheChangelog(t *testing.T) {
	atRoot(t)
	text, err := os.ReadFile("CHANGELOG.md")
	source, err2 := os.ReadFile("main.go")
	if err := errors.Join(err, err2); err != nil {
		t.Fatal(err)
	}
	_, release, _ := strings.Cut(string(source), `var release = "`)
	release, _, _ = strings.Cut(release, `"`)
	_, rest, _ := strings.Cut(string(text), "\n## ")
	if newest := strings.Fields(rest)[0]; newest != strings.TrimSuffix(release, "-dev") {
		t.Errorf("CHANGELOG.md begins with %s, and the program says %s", newest, release)
	}
}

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

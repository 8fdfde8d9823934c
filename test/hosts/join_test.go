package hosts

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"goosefs/test/program"
	"goosefs/test/wait"
)

var binary = flag.String("program", "", "the program for the tests of join; by default that in the packages")

// joinLoad is a reader and a writer on a mount, until /run/load-end is there. Each file's bytes follow from its name.
const joinLoad = `
. /in/bytes
loop() {
	i=0
	while [ ! -e /run/load-end ]; do
		i=$((i + 1))
		if "$1" $i 2>/run/load-said-$1; then echo $i >>/root/$1; else echo "$(date +%T) $1: $(cat /run/load-said-$1)" >>/run/load-failed; fi
		sleep 0.3
	done
}
reads() { dd if=/proc/self/fd/3 iflag=direct bs=1M status=none | cmp - /root/file >&2; }
writes() { bytes $1 | dd of=/mnt/goosefs/data/w$1 conv=fsync bs=1M iflag=fullblock status=none; }
exec 3</mnt/goosefs/data/file
loop reads &
loop writes &
wait
`

const bytesOfFile = `bytes() { seq "$1" $(($1 + $1 % 5 * 20000)); }
`

// programUnderTest is that of -program, or that in the packages, or a new build.
func programUnderTest(t *testing.T) string {
	switch {
	case *binary != "":
		return *binary
	case *packages == "":
		return program.Path(t, "")
	}
	unpacked := t.TempDir()
	program.Need(t, command("sh", "-c", `tar -xzf "$0"/goosefs-*-linux-amd64.tar.gz -C "$1" --strip-components=1`, *packages, unpacked))
	return filepath.Join(unpacked, "goosefs")
}

// bootWithProgram boots hosts that have only the program, and h1 with a bucket.
func bootWithProgram(t *testing.T, hosts ...string) *site {
	t.Helper()
	if *packages == "" && *binary == "" {
		t.Skip("it boots several hosts: make test STEPS=systemd")
	}
	t.Parallel()
	files, goosefs := t.TempDir(), programUnderTest(t)
	gateway, _ := filepath.Abs("../../bin/versitygw")
	if _, err := os.Stat(gateway); err != nil {
		gateway, err = exec.LookPath("versitygw")
		program.Need(t, err)
	}
	program.Need(t, os.Symlink(goosefs, filepath.Join(files, "goosefs")))
	for name, text := range map[string]string{"load": joinLoad, "bytes": bytesOfFile, "plug": plugLoad} {
		program.Need(t, os.WriteFile(filepath.Join(files, name), []byte(text), 0o644))
	}
	s := newSite(t, files, withSystemd, append(hosts, "h1")...)
	for host := range s.inits {
		s.run(host, install)
	}
	server, err := os.Open(gateway)
	program.Need(t, err)
	defer server.Close()
	send := s.on("h1", "cat > /srv/gateway; chmod +x /srv/gateway")
	send.Stdin = server
	program.Need(t, send.Run())
	s.run("h1", "mkdir -p /srv/s3/bucket /srv/attributes; cp /root/file /srv/s3/bucket; "+
		"systemd-run /srv/gateway --access key --secret secret --port 10.213.8.14:9000 --quiet posix --sidecar /srv/attributes /srv/s3")
	return s
}

const install = "mv /in/goosefs /usr/local/bin; seq 700000 > /root/file"

// reinstall boots a host of bootWithProgram that has died, with empty disks.
func (s *site) reinstall(host string) {
	s.t.Helper()
	s.boot(host)
	s.awaitRunning(host)
	s.run(host, install)
}

// fromReadme returns the groups of a pattern in the README.
func fromReadme(t testing.TB, pattern string) []string {
	t.Helper()
	page, err := os.ReadFile("../../README.md")
	program.Need(t, err)
	found := regexp.MustCompile(pattern).FindStringSubmatch(string(page))
	if found == nil {
		t.Fatalf("the README lacks %s", pattern)
	}
	return found[1:]
}

// joinLines are the README's, for root in its home.
func joinLines(t *testing.T) (token, join string) {
	lines := fromReadme(t, `(?m)^    (goosefs token .*)\n    sudo (goosefs join .*\\\n.*)$`)
	return "cd; " + lines[0], "cd; " + lines[1]
}

// says runs a line, whose output must match a pattern.
func (s *site) says(host, line, pattern string) {
	s.t.Helper()
	if out := s.run(host, line); !regexp.MustCompile("(?s)" + pattern).MatchString(out) {
		s.t.Fatalf("%s: %s: want %s in:\n%s", host, line, pattern, out)
	}
}

// refuses is says for a line that must fail.
func (s *site) refuses(host, line, pattern string) {
	s.t.Helper()
	s.says(host, "if ( "+line+" ) 2>&1; then exit 1; fi", pattern)
}

func (s *site) eventually(host, line string) {
	s.t.Helper()
	wait.NoError(s.t, host+": "+line, func() error {
		if out, err := s.on(host, line).CombinedOutput(); err != nil {
			return fmt.Errorf("%s\n%s", out, s.try(host, "journalctl -u 'goosefs-*' --no-pager -n 20"))
		}
		return nil
	})
}

func (s *site) giveToken(token string, hosts ...string) {
	for _, host := range hosts {
		s.run(host, "echo '"+token+"' > /root/token")
	}
}

const (
	mountBucket = "AWS_ACCESS_KEY_ID=key AWS_SECRET_ACCESS_KEY=secret goosefs fs mount --endpoint-url http://10.213.8.14:9000 --store-credentials "
	allActive   = "for u in goosefs-master goosefs-worker " + mount + "; do systemctl is-active $u; done"
	mainPIDs    = "systemctl show -p MainPID --value goosefs-master goosefs-worker " + mount + " | xargs"
)

// loadGoesOn returns when reader and writer on m2 have each succeeded twice more. Neither may have failed.
func (s *site) loadGoesOn(when string) {
	s.t.Helper()
	s.run("m2", `cd; touch reads writes; timeout 90 sh -c 'for f in reads writes; do had=$(wc -l <$f); while [ $(wc -l <$f) -lt $((had + 2)) ]; do
		sleep 0.1; [ ! -e /run/load-failed ] || exit 0; done; done'; ! cat /run/load-failed 2>/dev/null # `+when)
}

// checkBytes compares all that the writer was acknowledged, in a folder of a host.
func (s *site) checkBytes(host, dir string) {
	s.t.Helper()
	s.run(host, ". /in/bytes; cmp /root/file "+dir+"/file; for i in "+s.run("m2", "xargs < /root/writes")+"; do bytes $i | cmp - "+dir+"/w$i; done")
}

const endLoad = "touch /run/load-end; while systemctl -q is-active load; do sleep 0.1; done; ! cat /run/load-failed 2>/dev/null"

// TestJoin runs the README's lines on hosts that have only the program. Under a reader and a writer it adds a host, replaces a master and upgrades.
// Then it reboots all hosts, and takes some out.
func TestJoin(t *testing.T) {
	s := bootWithProgram(t, "m1", "m2", "m3", "m4")
	makeToken, join := joinLines(t)
	s.run("m1", makeToken)
	token := s.run("m1", "cat /root/token")
	s.giveToken(token, "m2", "m3")
	s.says("m3", join+" --dry-run; test ! -e /etc/goosefs", `tls.mode=REQUIRED.*goosefs-master.service.*goosefs-worker.service.*-o rw %f`)
	s.says("m3", makeToken+"\n"+join, "waits for m1")
	s.says("m2", join, "m3 has another token.*waits for m1")
	s.giveToken(token, "m3")
	s.says("m3", join, "waits for m1")
	s.says("m1", join, "mnt-goosefs.service is running")
	for _, host := range []string{"m2", "m3"} {
		s.eventually(host, allActive)
	}
	s.says("m3", mountBucket+"/mnt/goosefs/data s3://bucket/", "^Mounted s3://bucket/ at /data$")
	s.run("m1", "goosefs fs cat /mnt/goosefs/data/file | cmp - /root/file; cd /mnt/goosefs/data; goosefs fs stat file; goosefs fsadmin report capacity -workers m2")
	s.says("m1", "mkdir /mnt/goosefs/data/set; seq 9 > /mnt/goosefs/data/set/a; for i in 1 2 3; do goosefs snapshot create --keep 2 /mnt/goosefs/data/set daily >/dev/null; done; "+
		"goosefs snapshot ls | grep -c daily-", "^2$")
	s.run("m2", "! (journalctl --no-pager; cat /proc/[0-9]*/cmdline) 2>/dev/null | grep -af /root/token")
	s.run("m2", "systemd-run --unit=load sh /in/load")
	s.loadGoesOn("at first")

	// A host with no token, or a wrong one
	s.refuses("h1", "goosefs fs ls --masters m1,m2,m3 /", "admits only its own hosts")
	s.refuses("h1", "goosefs join --masters m1,m2,m3 --mount /mnt/goosefs", "give its token")
	s.refuses("h1", makeToken+"\n"+join, "the token is refused")
	s.says("h1", "test ! -e /etc/goosefs; for port in 9201 9204; do curl -sf m1:$port/healthz; curl -sfo /dev/null m1:$port/metrics; done", "^ok\nok$")
	s.run("h1", "! for p in / /browse/data /files/data /workers /debug/pprof/; do curl -sL m1:9201$p m1:9204$p; done | grep -e s3://bucket -e daily- -e goroutine")

	// Add a host, and revoke the cluster token
	s.giveToken(s.run("m1", "goosefs token --valid 1h"), "h1")
	s.says("h1", join+"; cmp /root/file /mnt/goosefs/data/file; test ! -e /var/lib/goosefs/tls/ca.key", "worker.service is running")
	s.run("m1", "goosefs token --revoke")
	s.loadGoesOn("with h1")

	// Replace a master
	s.pullPlug("m3")
	s.loadGoesOn("without m3")
	replace := strings.Replace(join, "m1,m2,m3", "m1,m2,m4", 1)
	s.refuses("m4", strings.Replace(replace, "--token-file token", "", 1), "give its token")
	s.giveToken(token, "m4")
	s.refuses("m4", replace, "cluster token is revoked")
	s.giveToken(s.run("m1", "goosefs tls token master"), "m4")
	s.says("m4", replace, "Removed the master m3:9202.*Added m4:9202")
	s.eventually("m1", "goosefs fsadmin report capacity -lost | grep 10.213.8.13; goosefs fsadmin decommission m3")
	s.loadGoesOn("with m4")

	// Run again, change, upgrade
	before := s.run("m1", mainPIDs)
	s.says("m1", join+"; "+mainPIDs+"; test ! -e /etc/goosefs/token", before+"$")
	s.refuses("m1", strings.Replace(join, "m1,", "M1,", 1), "would become M1:9202")
	s.says("m1", strings.Replace(join, ":2G", ":1G", 1), "master.service is running, unchanged.*worker.service has been restarted.*goosefs.service is running, unchanged")
	hosts := []string{"m1", "m2", "m4", "h1"}
	for _, host := range hosts {
		s.says(host, "cd; cp /usr/local/bin/goosefs new; echo >> new; ./new join; for pid in $(pgrep -f 'goosefs (master|worker|serve-mount)'); do "+
			"[ $pid = $$ ] || cmp new /proc/$pid/exe; done; rm new", "worker.service has been restarted.*updated in place")
		s.loadGoesOn("with " + host + " upgraded")
	}

	// Reboot
	s.run("m2", endLoad)
	s.run("m1", "goosefs fs flush /")
	s.checkBytes("h1", "/srv/s3/bucket")
	for _, host := range hosts {
		s.try(host, "systemctl --no-block reboot")
	}
	for _, host := range hosts {
		s.awaitInit(host)
	}
	s.run("h1", "systemd-run /srv/gateway --access key --secret secret --port 10.213.8.14:9000 --quiet posix --sidecar /srv/attributes /srv/s3")
	for _, host := range hosts {
		s.eventually(host, "systemctl is-active "+mount)
	}
	s.checkBytes("m4", "/mnt/goosefs/data")
	s.eventually("m1", "goosefs fsadmin doctor")

	// Leave
	s.run("m1", "goosefs fs mkdir /scratch; goosefs fsadmin pathConf add --property goosefs.user.file.writetype.default=MUST_CACHE /scratch")
	s.run("h1", "seq 300000 > /mnt/goosefs/scratch/cache-only")
	s.says("h1", "goosefs leave; ls /mnt/disk1/blocks/*/* >/dev/null; ! ls /etc/systemd/system/goosefs* 2>/dev/null", "has left")
	s.run("m1", "seq 300000 | cmp - /mnt/goosefs/scratch/cache-only; rm -r /mnt/goosefs/scratch")
	s.run("m1", "systemctl stop goosefs-master")
	s.eventually("m2", "goosefs fsadmin journal quorum info -domain MASTER | grep UNAVAILABLE")
	s.refuses("m4", "goosefs leave", "no majority")
	s.run("m1", "goosefs join")
	s.says("m4", allActive+"; goosefs leave", "m4:9202 is no longer a master")
	s.says("m4", replace+"; ls -d /var/lib/goosefs/journal.aside-*", "Added m4:9202|master.service is running")
	s.eventually("m1", "goosefs fsadmin doctor")
}

// TestJoinAfterForeground begins with the README's foreground lines, which have no token. It admits a further host, and joins each master once
// with a new cluster token, under a reader and a writer. Then it clones a worker.
func TestJoinAfterForeground(t *testing.T) {
	hosts := []string{"m2", "m3", "m1"}
	s := bootWithProgram(t, hosts...)
	makeToken, join := joinLines(t)
	lines := fromReadme(t, `(?m)^    (goosefs master .*)\n    (goosefs worker .*)\n    (goosefs fuse .*)\n    (goosefs fs masterInfo)$`)
	for _, host := range hosts {
		s.run(host, "for line in '"+strings.Join(lines[:3], "' '")+"'; do systemd-run -q $line; done")
	}
	s.eventually("m1", lines[3]+"; goosefs fsadmin report | grep 'Live Workers: 3'; goosefs fsadmin doctor masters")
	s.run("m1", mountBucket+"/data s3://bucket/; goosefs fs copyFromLocal -Dgoosefs.user.file.writetype.default=MUST_CACHE /root/file /cache-only")
	s.run("m1", makeToken)
	token := s.run("m1", "cat /root/token")
	s.giveToken(token, "m2", "h1")
	s.refuses("h1", join, "has no cluster token")
	s.giveToken(s.run("m1", "goosefs token --valid 1h"), "h1")
	s.says("h1", join+"; cmp /root/file /mnt/goosefs/data/file; goosefs leave", "worker.service is running.*has left")
	s.refuses("m1", join+" --dir /srv/other", "would start anew")
	for _, host := range hosts {
		if host == "m3" {
			s.refuses(host, makeToken+"\n"+join, "has another token")
			s.giveToken(token, host)
		}
		s.says(host, join+"; goosefs getConf goosefs.security.tls.mode", "Stopping goosefs master.*REQUIRED$")
		if host == "m2" {
			s.run(host, "systemd-run --unit=load sh /in/load")
		}
		s.loadGoesOn("with " + host + " joined")
		s.checkBytes("m1", "/mnt/goosefs/data")
	}
	s.run("m2", endLoad)
	s.checkBytes("m1", "/mnt/goosefs/data")
	s.run("m1", "cmp /root/file /mnt/goosefs/cache-only; rm /mnt/goosefs/cache-only")
	s.eventually("m1", "goosefs fsadmin doctor")
	s.refuses("h1", "goosefs fs ls --masters m1,m2,m3 /", "admits only its own hosts")

	s.giveToken(token, "h1")
	s.run("h1", "rm -r /var/lib/goosefs /mnt/disk1/*; mkdir -p /mnt/disk1; echo '"+s.run("m1", "cat /mnt/disk1/goosefs-worker.json")+"' > /mnt/disk1/goosefs-worker.json")
	s.refuses("h1", join+" --wait 1s", "is not ready")
	s.eventually("h1", "journalctl -u goosefs-worker | grep 'has the same id.*formatWorker'")
	s.eventually("m1", "goosefs fsadmin doctor workers | grep '10.213.8.14:9203 is refused'")
	s.run("h1", "systemctl stop goosefs-worker; goosefs formatWorker; goosefs join")
	s.says("m1", "goosefs fsadmin report", "Live Workers: 4")
	s.says("m1", "goosefs logLevel --target h1", "^worker 10.213.8.14:9203: info$")

	for _, host := range hosts {
		s.run(host, "mkdir /srv/local")
	}
	s.says("m1", "goosefs fs mount /local /srv/local", "Mounted.*fails the reads of worker 10.213.8.14:9203: ")
	s.refuses("h1", join+" -o uid=nobody-knows", `^join: mount option "uid=`)
	s.run("h1", "cmp /root/file /mnt/goosefs/data/file; mkdir /mnt/full; touch /mnt/full/file")
	s.refuses("h1", strings.Replace(join, "/mnt/goosefs", "/mnt/full", 1), "/mnt/full is not empty")
}

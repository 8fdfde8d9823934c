package e2e_test

import (
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"goosefs/internal/conf"
	"goosefs/test/need"
	"goosefs/test/program"
	"goosefs/test/wait"
)

// bareHost has its own network, name, /etc, /mnt, /opt and /var/lib, and nothing of goosefs but the program.
type bareHost struct {
	t         *testing.T
	name, dir string
	pid       string // of the process that holds its namespaces
}

const bootHost = dropMounts + `mkdir etc mnt opt lib bin; touch bin/goosefs; mount --bind "$2" bin/goosefs
mv hosts etc; cp /etc/passwd /etc/group etc; echo 'hosts: files' > etc/nsswitch.conf
cat /proc/sys/kernel/random/uuid > boot_id; mount --bind boot_id /proc/sys/kernel/random/boot_id
hostname "$1"; mount --bind mnt /mnt; mount --bind opt /opt; mount --bind lib /var/lib; mount --bind etc /etc
echo booted; exec sleep 3600`

// newBareHost boots the host that the network knows as name, and that calls itself hostname.
func newBareHost(t *testing.T, l *lan, name, hostname string) *bareHost {
	h := &bareHost{t: t, name: name, dir: publicDir(t)}
	table := "127.0.0.1 localhost\n"
	for host, address := range l.addresses {
		table += address + " " + host + "\n"
	}
	must(t, os.WriteFile(filepath.Join(h.dir, "hosts"), []byte(table), 0o644))
	cmd := l.on(name, "unshare", "--mount", "--uts", "sh", "-ec", bootHost, "sh", hostname, executable(t))
	cmd.Dir = h.dir
	holder := program.Start(t, "host "+name, cmd)
	holder.Await(t, "booted")
	h.pid = strconv.Itoa(holder.Pid())
	return h
}

func (h *bareHost) command(line string) *exec.Cmd {
	cmd := exec.Command("nsenter", "--target", h.pid, "--net", "--mount", "--uts", "sh", "-c", "cd && exec "+line)
	cmd.Env = []string{"PATH=" + filepath.Join(h.dir, "bin") + ":" + os.Getenv("PATH"), "HOME=" + h.dir, "TMPDIR=" + h.dir}
	return cmd
}

func (h *bareHost) start(line string) *program.Process {
	return program.Start(h.t, line+" on "+h.name, h.command(line))
}

// expect runs a line, and returns the groups of a pattern that its output must match.
func (h *bareHost) expect(line string, succeeds bool, pattern string) []string {
	h.t.Helper()
	r := run(h.t, h.command(line))
	found := regexp.MustCompile(pattern).FindStringSubmatch(r.stdout + r.stderr)
	if found == nil || succeeds != (r.code == 0) {
		h.t.Fatalf("%s on %s: exit code %d; want %q in\n%s%s", line, h.name, r.code, pattern, r.stdout, r.stderr)
	}
	return found
}

// cached returns the bytes that the large files in /mnt/disk1 occupy.
func (h *bareHost) cached() (total int64) {
	filepath.Walk(filepath.Join(h.dir, "mnt/disk1"), func(_ string, info fs.FileInfo, err error) error {
		if err == nil && info.Size() > 256<<10 {
			total += min(info.Size(), info.Sys().(*syscall.Stat_t).Blocks*512)
		}
		return nil // evicted meanwhile
	})
	return total
}

// TestReadmeOnThreeHosts runs the README's four lines on each of three hosts. Only a full run keeps the quota of 2 GB.
func TestReadmeOnThreeHosts(t *testing.T) {
	need.Root(t)
	need.Mount(t)
	readme, err := os.ReadFile("../../README.md")
	must(t, err)
	lines := regexp.MustCompile(`(?m)^    (goosefs master .*)\n    (goosefs worker .*)\n    (goosefs fuse .*)\n    (goosefs fs masterInfo)$`).FindStringSubmatch(string(readme))
	if lines == nil {
		t.Fatal("the README lacks the four lines")
	}
	quota := sized(32<<20, 2<<30)
	master, worker, fuse, masterInfo := lines[1], strings.Replace(lines[2], ":2G ", ":"+conf.FormatSize(quota)+" ", 1), lines[3], lines[4]

	l := newLAN(t, "m1", "m2", "m3", "web")
	hosts := []*bareHost{newBareHost(t, l, "m1", "m1"), newBareHost(t, l, "m2", "m2"), newBareHost(t, l, "m3", "known-by-address")}
	var names []string
	for i := range 72 { // one and a half times the three quotas
		names = append(names, fmt.Sprintf("shard-%02d", i))
	}
	tr := newTree(t, publicDir(t), quota/16, names...)
	web := newNginx(t, tr.root)
	web.address, web.port = l.addresses["web"], 80
	web.argv = l.on("web", findServer(t, "nginx"), "-p", web.dir, "-e", "stderr", "-c", web.config(web.nginxConfig())).Args
	web.reach = func() bool { return run(t, l.on("web", "sh", "-c", "kill -0 $(cat "+web.dir+"/pid)")).code == 0 }
	web.start()

	hosts[1].expect(master+" --hostname m1", false, "the host name m1 does not resolve to an address of this host; leave out --hostname")
	masters := map[string]*program.Process{}
	for _, h := range hosts {
		masters[h.name] = h.start(master)
		masters[h.name].Await(t, "hostname="+h.name+" peers=m1:9202,m2:9202,m3:9202 journal=/var/lib/goosefs/journal")
		if len(masters) == 1 {
			masters[h.name].Await(t, "master is up")
			h.expect(masterInfo+" -Dgoosefs.user.rpc.retry.max.duration=1s", false, "only when 2 of the 3 run")
		}
	}
	for _, h := range hosts {
		h.start(worker).Await(t, "medium=HDD path=/mnt/disk1 quota="+conf.FormatSize(quota)+" watermark.high=0.8 watermark.low=0.7")
		h.start(fuse).Await(t, "mount is up")
	}
	wait.Until(t, "three workers are live", func() bool {
		return strings.Contains(run(t, hosts[0].command("goosefs fsadmin report")).stdout, "Live Workers: 3")
	})
	// agreedLeader waits until all hosts name the same leader of three masters.
	agreedLeader := func(not string) (leader string) {
		wait.NoError(t, "all hosts name one leader", func() error {
			var said []string
			for _, h := range hosts {
				r := run(t, h.command(masterInfo))
				said = append(said, r.stdout+r.stderr)
			}
			m := regexp.MustCompile(`\Acurrent leader master: (m\d):9200\nAll masters: \[m1:9200, m2:9200, m3:9200\]\n\z`).FindStringSubmatch(said[0])
			if said = slices.Compact(said); m == nil || m[1] == not || len(said) > 1 {
				return fmt.Errorf("they say %q", said)
			}
			leader = m[1]
			return nil
		})
		return leader
	}
	read := func(h *bareHost, names []string) {
		mounted := filepath.Join("/proc", h.pid, "root/mnt/goosefs/data")
		wait.NoError(t, "the source is in the mount", func() error { _, err := os.Stat(mounted); return err })
		for _, name := range names {
			tr.check(t, mounted, name)
		}
	}
	hosts[0].expect("goosefs fs mount /data "+web.url(), true, "Mounted")
	read(hosts[0], names)

	first := agreedLeader("")
	masters[first].Kill()
	for i, h := range hosts {
		read(h, names[i*len(names)/3:(i+1)*len(names)/3])
	}
	agreedLeader(first)
	for _, h := range hosts {
		wait.NoError(t, "the cache of "+h.name+" is in use, and not above its high watermark", func() error {
			if n := h.cached(); n < quota/4 || n > quota*8/10 {
				return fmt.Errorf("it holds %d of %d bytes", n, quota)
			}
			return nil
		})
	}
}

// TestCommandsFindTheirCluster runs commands without any configuration beside the clusters of two users, on a host without /dev/fuse.
func TestCommandsFindTheirCluster(t *testing.T) {
	need.Root(t)
	h := newBareHost(t, newLAN(t, "m1"), "m1", "m1")
	const nobody, masterInfo = "setpriv --reuid 65534 --regid 65534 --clear-groups ", "goosefs fs masterInfo"
	h.expect(`sh -ec 'mkdir -m 777 dev other data; cp -a /dev/null dev; mount --bind dev /dev; echo text > data/file'`, true, "")
	leads := func(line, leader string) {
		t.Helper()
		wait.NoError(t, line+" names "+leader, func() error {
			if r := run(t, h.command(line)); !strings.HasPrefix(r.stdout, "current leader master: "+leader) {
				return fmt.Errorf("it says %s%s", r.stdout, r.stderr)
			}
			return nil
		})
	}
	h.expect(nobody+"goosefs master --masters 127.0.0.9", false, "write to with --dir")
	h.start(nobody + "goosefs master --masters 127.0.0.9 --dir other")
	leads(nobody+masterInfo, "127.0.0.9:9200")
	h.expect(masterInfo, false, "at localhost:9200")

	manifests := fmt.Sprintf(`{apiVersion: data.fluid.io/v1alpha1, kind: Dataset, metadata: {name: d}, spec: {mounts: [{name: d, mountPoint: "local://%s/data"}]}}
---
{apiVersion: data.fluid.io/v1alpha1, kind: GooseFSRuntime, metadata: {name: d}, spec: {replicas: 1, tieredstore: {levels: [{mediumtype: HDD, path: /mnt/up, quota: 64M}]}}}
`, h.dir)
	must(t, os.WriteFile(filepath.Join(h.dir, "d.yaml"), []byte(manifests), 0o644))
	h.expect("goosefs up -f d.yaml --mount /mnt/d", false, "no FUSE.*without --mount")
	up := h.start("goosefs up -f d.yaml")
	up.Await(t, "It runs until Ctrl-C")
	h.expect(regexp.MustCompile(`goosefs fs copyToLocal .*`).FindString(up.Out.String()), true, "")
	h.expect("cat copy/file", true, "text")

	master := h.start("goosefs master --masters m1 --dir /var/lib/goosefs")
	leads("env -C / "+masterInfo, "m1:9200")
	choices := h.expect(masterInfo, false, `several clusters .* with (.*) \(goosefs master\) or (.*) \(goosefs up\)`)
	leads(masterInfo+" "+choices[1], "m1:9200")
	leads(masterInfo+" "+choices[2], "d-master-0:")
	leads("env GOOSEFS_MASTERS=m1 "+masterInfo, "m1:9200")

	const tier = " -Dgoosefs.worker.tieredstore.level0."
	worker := h.start("goosefs worker --masters m1" + tier + "alias=HDD" + tier + "dirs.path=/mnt/disk1" + tier + "dirs.quota=200")
	worker.Await(t, "the quota has no unit")
	wait.Until(t, "doctor names the quota", func() bool {
		r := run(t, h.command("goosefs fsadmin doctor hosts --masters m1"))
		return r.code != 0 && strings.Contains(r.stdout, "the quota has no unit")
	})
	worker.Kill()
	master.Kill()
	leads(masterInfo, "d-master-0:")
	h.expect("goosefs fsadmin journal rejoin --dir /var/lib/goosefs", false, "nothing is deleted")
}

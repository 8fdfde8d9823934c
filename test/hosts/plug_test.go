package hosts

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"testing"
	"time"

	"goosefs/test/program"
)

var (
	plugSeed   = flag.Uint64("seed", 1, "chooses the order of the hosts, the moments and the files of TestPullThePlug")
	plugDeaths = flag.Int("deaths", 3, "how many of its three hosts die")
)

// plugLoad is a writer and a reader on the mount, which never pause. Each file's bytes follow from its name and size. They report to a file on h1,
// since their own host will lose its disks. check compares the files of that report with those in a folder.
const plugLoad = `
import hashlib, os, random, socket, sys, threading, time

def content(name, size):
    unit = hashlib.shake_128(name.encode()).digest(min(size, 100003))
    return (unit * (size // len(unit) + 1))[:size]

if sys.argv[1] == "check":
    for what, name, size, _ in (line.split(" ", 3) for line in open("/srv/report") if line.startswith("wrote ") and line.endswith("\n")):
        path = sys.argv[2] + "/" + name
        if not os.path.exists(path) or open(path, "rb").read() != content(name, int(size)):
            sys.exit(name + " is missing or has other bytes")
    sys.exit()

if sys.argv[1] == "collect":
    def collect(conn):
        for line in conn.makefile():
            with open("/srv/report", "a") as report:
                report.write(line)
    server = socket.create_server(("", 7000))
    while True:
        threading.Thread(target=collect, args=(server.accept()[0],)).start()

life, top, report = sys.argv[1], "/mnt/goosefs/data/", socket.create_connection(("h1", 7000))

def write(rng, i):
    name, size = f"{life}/{i}", rng.choice([900, 30000, 65536, 65537, 300000] * 20 + [3 << 20] * 5 + [16 << 20])
    size = 70 << 20 if i % 1000 == 5 else size
    with open(top + name, "wb") as f:
        f.write(content(name, size))
    return f"wrote {name} {size}"

def read(rng, i):
    folder = rng.choice([name for name in os.listdir(top) if name != "file"])
    closed = sorted(map(int, os.listdir(top + folder)))[:-1]
    name = f"{folder}/{rng.choice(closed[-rng.choice([5, len(closed)]):])}" if closed else "file"
    with open(top + name, "rb") as f:
        os.posix_fadvise(f.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
        data = f.read()
    if data != (content(name, max(1, len(data))) if closed else open("/root/file", "rb").read()):
        raise OSError(name + " has other bytes")
    return f"read {name} {len(data)}"

def repeat(step):
    rng, i = random.Random(sys.argv[2] + life + step.__name__), 0
    while not os.path.exists("/run/load-end"):
        began, i = time.monotonic(), i + 1
        try:
            done = step(rng, i)
        except OSError as e:
            done = f"failed {step.__name__}: {e}"
        report.sendall(f"{done} {time.monotonic() - began:.2f} {time.strftime('%T')} {life}\n".encode())

os.mkdir(top + life)
threading.Thread(target=repeat, args=(read,)).start()
repeat(write)
`

// TestPullThePlug joins three hosts by the README's line, with a bucket at 100 Mbit/s. Under programs on all of them, one host after the other dies with
// its disks, and joins again. No program gets an error, and the bucket gets every file whose close has returned.
func TestPullThePlug(t *testing.T) {
	hosts := []string{"m1", "m2", "m3"}
	s := bootWithProgram(t, hosts...)
	makeToken, join := joinLines(t)
	token := s.run("m1", makeToken+"\ncat token")
	s.giveToken(token, "m2", "m3")
	for _, host := range hosts {
		s.run(host, join)
	}
	s.run("m1", mountBucket+"/data s3://bucket/")
	s.run("h1", "touch /srv/report; systemd-run python3 /in/plug collect")
	s.limitBucket("add")
	defer func() {
		if t.Failed() {
			t.Log("the last files, and the slowest\n" + s.try("h1", "tail /srv/report; sort -rnk4 /srv/report | sed 12q"))
			for _, host := range hosts {
				t.Log(host, s.try(host, "timeout 10 goosefs fsadmin report capacity; journalctl --no-pager -n 20"))
			}
		}
	}()
	lives := make(map[string]string) // by host, the folder of its writer
	start := func(host string, life int) {
		lives[host] = fmt.Sprintf("%s-%d", host, life)
		s.eventually(host, allActive+"; python3 -c 'import socket; socket.create_connection((\"h1\", 7000))'")
		s.run(host, fmt.Sprintf("systemd-run --unit=load --nice=10 python3 /in/plug %s %d", lives[host], *plugSeed))
	}
	goOn := func(steps int) {
		for _, life := range lives {
			s.awaitSteps(life, steps)
		}
	}
	for _, host := range hosts {
		start(host, 1)
	}
	note := func(event string) { t.Log(time.Now().Format(time.TimeOnly), event) }
	rng := rand.New(rand.NewPCG(*plugSeed, 0))
	for _, i := range rng.Perm(len(hosts))[:*plugDeaths] {
		host := hosts[i]
		goOn(10 + rng.IntN(20))
		note(host + " dies")
		s.pullPlug(host)
		delete(lives, host)
		goOn(10)
		s.reinstall(host)
		s.giveToken(token, host)
		s.run(host, join)
		note(host + " has joined")
		start(host, 2)
		s.eventually(host, "goosefs fsadmin doctor masters; goosefs fsadmin doctor workers") // the copies are made up
		note("doctor is content")
	}
	goOn(10)
	for _, host := range hosts {
		s.run(host, "touch /run/load-end")
	}
	s.limitBucket("del")
	for _, host := range hosts {
		s.run(host, "while systemctl -q is-active load; do sleep 0.1; done; ! systemctl -q is-failed load")
	}
	s.run("m1", "goosefs fs flush /")
	s.run("h1", "! grep ^failed /srv/report && python3 /in/plug check /srv/s3/bucket")
	t.Log("files, and the slowest: name, bytes, seconds, end\n" + s.run("h1", "cut -d' ' -f1 /srv/report | sort | uniq -c; sort -rnk4 /srv/report | sed 12q"))
}

// limitBucket adds or deletes a limit of 100 Mbit/s on what h1 receives. The reports pass it by.
func (s *site) limitBucket(verb string) {
	s.t.Helper()
	lines := []string{"qdisc del dev h1 root"}
	if verb == "add" {
		lines = []string{
			"qdisc add dev h1 root handle 1: htb", "class add dev h1 parent 1: classid 1:1 htb rate 100mbit",
			"filter add dev h1 parent 1: protocol ip u32 match ip dport 9000 0xffff flowid 1:1",
		}
	}
	for _, line := range lines {
		program.Need(s.t, command("tc", append([]string{"-n", s.network}, strings.Fields(line)...)...))
	}
}

// awaitSteps returns when a host's writer and reader have each done so many more files. Nobody may have failed. It waits three minutes: the
// writers outrun the bucket, and once the caches are full a large file may wait a minute for room, and then for the bucket.
func (s *site) awaitSteps(life string, steps int) {
	s.t.Helper()
	for _, step := range []string{"wrote", "read"} {
		count := "grep -c '^" + step + " .* " + life + "$' /srv/report"
		had, _ := strconv.Atoi(s.try("h1", count))
		s.run("h1", fmt.Sprintf("for i in $(seq 900); do [ $(%s) -lt %d ] && ! grep ^failed /srv/report || exit 0; sleep 0.2; done; exit 1", count, had+steps))
	}
	s.run("h1", "! grep ^failed /srv/report")
}

package speed

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// side is a column of [TestTraining]. prepare runs once. What it returns shows the datasets with an empty cache, until the test ends.
type side struct {
	name    string
	prepare func(t *testing.T) (open func(t *testing.T) served)
}

// served is a folder with the datasets, and the processes that serve it.
type served struct {
	dir  string
	pids []string
}

// trainingSides are all sides, or the one that the command line names.
func (s settings) trainingSides(t *testing.T, b *distantBucket, files map[string]span) []side {
	exportBucket(t, b.url)
	const source = "s3://" + datasetBucket + "/"
	asItIs := func(open func(*testing.T) served) func(*testing.T) func(*testing.T) served {
		return func(*testing.T) func(*testing.T) served { return open }
	}
	mount := func(options ...string) func(*testing.T) served {
		return func(t *testing.T) served {
			dir, cache := mountPoint(t)
			pid := serve(t, mountedAt(dir), s.program, append([]string{"mount", "--foreground", "--cache", cache, source, dir}, options...)...)
			return served{dir, []string{pid}}
		}
	}
	all := []side{
		{localDisk, func(t *testing.T) func(*testing.T) served {
			dir := publicDir(t)
			layFiles(t, b.pattern, dir, files)
			return func(*testing.T) served { return served{dir: dir} }
		}},
		{"goosefs", asItIs(mount())},
		{goosefsWritable, asItIs(mount("-o", "rw"))},
		{goosefsRemote, asItIs(func(t *testing.T) served {
			c := startCluster(t, s.program, source)
			c.worker(t, "worker", "owner")
			dir, pid := c.mount(t, "elsewhere", "-Dgoosefs.user.short.circuit.enabled=false")
			return served{dir, append(c.pids, pid)}
		})},
		{"JuiceFS", func(t *testing.T) func(*testing.T) served { return trainingJuiceFS(t, b, files) }},
	}
	return slices.DeleteFunc(all, func(d side) bool { return s.only != "" && d.name != s.only })
}

// trainingJuiceFS copies the files into a JuiceFS, which cannot mount a bucket as it is.
func trainingJuiceFS(t *testing.T, b *distantBucket, files map[string]span) func(*testing.T) served {
	program := installed(t, juicefsProgram)
	names, database := redis(t, "everysec")
	open := func(t *testing.T, options ...string) served {
		dir, cache := mountPoint(t)
		pid := serve(t, mountedAt(dir), program, slices.Concat([]string{"--no-agent", "mount", "--no-usage-report", "--no-syslog", "--backup-meta", "0",
			"--metrics", "127.0.0.1:0", "--free-space-ratio", "0.01", "--cache-dir", cache}, options, []string{names, dir})...)
		return served{dir, []string{pid, database}}
	}
	b.near.Store(true)
	defer b.near.Store(false)
	command(t, program, "--no-agent", "format", "--storage", "minio", "--bucket", b.url+"/blocks", "--access-key", "id", "--secret-key", "secret",
		"--trash-days", "0", names, "speed")
	t.Run("copy into JuiceFS", func(t *testing.T) { layFiles(t, b.pattern, open(t, "--cache-size", "0").dir, files) })
	return func(t *testing.T) served { return open(t) }
}

// mountPoint returns an empty folder that is unmounted at the end of the test, and a place for a cache.
func mountPoint(t *testing.T) (dir, cache string) {
	home := publicDir(t)
	dir = filepath.Join(home, "mnt")
	must(t, os.Mkdir(dir, 0o755))
	t.Cleanup(func() { unix.Unmount(dir, unix.MNT_DETACH) })
	return dir, filepath.Join(home, "cache")
}

// busy is the processor time that the processes and their descendants have used, living or dead.
func (s served) busy(t *testing.T) (total time.Duration) {
	const tick = time.Second / 100
	for _, pid := range s.pids {
		stat, err := os.ReadFile(filepath.Join("/proc", pid, "stat"))
		if errors.Is(err, os.ErrNotExist) || errors.Is(err, unix.ESRCH) {
			continue // it has just ended, and counts for its parent
		}
		must(t, err)
		fields := strings.Fields(string(stat[strings.LastIndexByte(string(stat), ')')+1:]))
		for _, field := range fields[11:15] { // utime, stime, cutime, cstime
			ticks, err := strconv.Atoi(field)
			must(t, err)
			total += time.Duration(ticks) * tick
		}
		total += served{pids: withChildren(pid)[1:]}.busy(t)
	}
	return total
}

// settle waits, for 10 s at most, until the processes have done what a job has left them, such as filling the cache.
func (s served) settle(t *testing.T) {
	const interval = 300 * time.Millisecond
	busy := s.busy(t)
	for end := time.Now().Add(10 * time.Second); len(s.pids) > 0 && time.Now().Before(end); {
		time.Sleep(interval)
		before := busy
		busy = s.busy(t)
		if busy-before < interval/20 {
			break
		}
	}
}

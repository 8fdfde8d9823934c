package activity

import (
	"fmt"
	"os"
	"strings"
	"sync"
	"time"
)

// processes remembers the processes of threads, for a second: a program may exec another one.
type processes struct {
	mu    sync.Mutex
	since time.Time
	known map[uint32]process
}

type process struct {
	pid  uint32
	name Text
}

func (p *processes) of(thread uint32, now time.Time) (pid uint32, name Text) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.known == nil || now.Sub(p.since) > time.Second {
		p.since, p.known = now, make(map[uint32]process)
	}
	found, ok := p.known[thread]
	if !ok {
		found = processOf(thread)
		p.known[thread] = found
	}
	return found.pid, found.name
}

// processOf reads only files of /proc that take no lock which a thread may hold while it waits for the mount.
func processOf(thread uint32) process {
	p := process{thread, "?"}
	status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", thread))
	if _, rest, ok := strings.Cut(string(status), "\nTgid:"); ok {
		fmt.Sscan(rest, &p.pid)
	}
	if name, err := os.ReadFile(fmt.Sprintf("/proc/%d/comm", p.pid)); err == nil {
		p.name = Text(strings.TrimSuffix(string(name), "\n"))
	}
	return p
}

// ioWait returns how long this host's processors have been idle while programs waited for disks; 0 if it does not tell.
func ioWait() time.Duration {
	const tick = 10 * time.Millisecond
	var skipped, ticks int64
	stat, _ := os.ReadFile("/proc/stat")
	fmt.Sscanf(string(stat), "cpu %d %d %d %d %d", &skipped, &skipped, &skipped, &skipped, &ticks)
	return time.Duration(ticks) * tick
}

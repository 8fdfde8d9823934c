package bench

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"goosefs/internal/host"
	"goosefs/internal/wire"
	"goosefs/internal/wire/auth"
	"goosefs/internal/wire/clusterpb"

	"golang.org/x/sys/unix"
	"google.golang.org/grpc"
)

// masters are master processes on this host that a run started. They die with this process.
type masters struct {
	executable string
	dir        string
	common     []string // properties that clients need too, as -Dkey=value
	own        []string // properties as the user typed them
	hosts      []*masterHost
	spawn      chan func() // to the one thread that starts children
	grace      time.Duration
}

// masterHost is one master.
type masterHost struct {
	name          string
	rpc, journal  int // ports
	cmd           *exec.Cmd
	ended         chan struct{} // closed when cmd has ended
	metaDir, logs string
	journalDir    string
}

// stopGrace is how long a master may take to end before it is killed.
const stopGrace = 20 * time.Second

// newMasters lays out n masters in dir, with what an earlier run left there. It starts nothing.
func newMasters(executable, dir string, n int, properties []string) (*masters, error) {
	dir, err := filepath.Abs(dir)
	if err != nil {
		return nil, err
	}
	m := &masters{executable: executable, dir: dir, own: properties, spawn: make(chan func()), grace: stopGrace}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}
	ports, err := portsOf(filepath.Join(dir, "ports"), n)
	if err != nil {
		return nil, err
	}
	table, rpc := map[string]string{}, []string{}
	for i := range n {
		h := &masterHost{name: fmt.Sprintf("bench-master-%d", i), rpc: ports[2*i], journal: ports[2*i+1]}
		state := filepath.Join(dir, h.name)
		h.journalDir, h.metaDir, h.logs = filepath.Join(state, "journal"), filepath.Join(state, "metastore"), filepath.Join(dir, h.name+".log")
		if err := os.MkdirAll(state, 0o700); err != nil {
			return nil, err
		}
		table[h.name] = loopback(i)
		rpc = append(rpc, wire.HostPort(h.name, h.rpc))
		m.hosts = append(m.hosts, h)
	}
	m.common = []string{
		"-Dgoosefs.master.rpc.addresses=" + strings.Join(rpc, ","),
		"-Dgoosefs.network.hosts=" + wire.FormatHosts(table),
	}
	go func() {
		runtime.LockOSThread() // the kernel ends children with the thread that started them
		for f := range m.spawn {
			f()
		}
	}()
	return m, nil
}

// loopback is the address of a master.
func loopback(i int) string { return fmt.Sprintf("127.0.77.%d", i+1) }

// portsOf are two ports for each of n masters. They stay the same for as long as the folder does, because masters keep
// each other's addresses in their journals; so they are kept in a file.
func portsOf(name string, n int) ([]int, error) {
	b, err := os.ReadFile(name)
	if errors.Is(err, fs.ErrNotExist) {
		ports, err := freePorts(2 * n)
		if err != nil {
			return nil, err
		}
		return ports, os.WriteFile(name, []byte(strings.Trim(fmt.Sprint(ports), "[]")+"\n"), 0o600)
	}
	if err != nil {
		return nil, err
	}
	var ports []int
	for _, text := range strings.Fields(string(b)) {
		port, err := strconv.Atoi(text)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", name, err)
		}
		ports = append(ports, port)
	}
	if have := len(ports) / 2; have != n {
		return nil, fmt.Errorf("%s is the folder of %d masters: choose --masters %d, or another --dir", filepath.Dir(name), have, have)
	}
	return ports, nil
}

// freePorts reserves n ports until this process ends.
func freePorts(n int) ([]int, error) {
	var reserved []int
	for range n {
		port, _, err := host.HoldPort()
		if err != nil {
			return nil, err
		}
		reserved = append(reserved, port)
	}
	return reserved, nil
}

// args is the command line of a master.
func (m *masters) args(h *masterHost) []string {
	var journal []string
	for _, other := range m.hosts {
		journal = append(journal, wire.HostPort(other.name, other.journal))
	}
	args := append([]string{m.executable, "master"}, m.common...)
	args = append(args,
		"-Dgoosefs.master.hostname="+h.name,
		"-Dgoosefs.master.rpc.port="+strconv.Itoa(h.rpc),
		"-Dgoosefs.master.embedded.journal.port="+strconv.Itoa(h.journal),
		"-Dgoosefs.master.embedded.journal.addresses="+strings.Join(journal, ","),
		"-Dgoosefs.master.journal.folder="+h.journalDir,
		"-Dgoosefs.master.metastore.dir="+h.metaDir,
		"-Dgoosefs.master.mount.table.root.ufs="+filepath.Join(m.dir, "ufs"),
		"-Dgoosefs.work.dir="+filepath.Join(m.dir, h.name),
	)
	return append(args, m.own...)
}

// start starts all masters that do not run. It does not wait until they serve.
func (m *masters) start() error {
	for _, h := range m.hosts {
		if h.cmd != nil {
			continue
		}
		log, err := os.OpenFile(h.logs, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
		if err != nil {
			return err
		}
		args := m.args(h)
		cmd := &exec.Cmd{
			Path: m.executable, Args: args, Stdout: log, Stderr: log, Env: os.Environ(),
			SysProcAttr: &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL},
		}
		started := make(chan error)
		m.spawn <- func() { started <- cmd.Start() }
		err = errors.Join(<-started, log.Close())
		if err != nil {
			return err
		}
		h.cmd, h.ended = cmd, make(chan struct{})
		go func() {
			cmd.Wait()
			close(h.ended)
		}()
	}
	return nil
}

// end sends every master the signal and waits until they are gone. Who does not leave in time is killed.
func (m *masters) end(signal syscall.Signal) {
	for _, h := range m.hosts {
		if h.cmd != nil {
			h.cmd.Process.Signal(signal) // fails if it is gone already, which is fine
		}
	}
	late := time.After(m.grace)
	for _, h := range m.hosts {
		if h.cmd == nil {
			continue
		}
		select {
		case <-h.ended:
		case <-late:
			h.cmd.Process.Kill()
			<-h.ended
			late = time.After(0)
		}
		h.cmd = nil
	}
}

func (m *masters) close() {
	m.end(syscall.SIGTERM)
	close(m.spawn)
}

// lost returns an error if a master has ended by itself, and where it says why.
func (m *masters) lost() error {
	for _, h := range m.hosts {
		if h.cmd == nil {
			continue
		}
		select {
		case <-h.ended:
			return fmt.Errorf("%s ended unexpectedly (%v): see %s", h.name, h.cmd.ProcessState, h.logs)
		default:
		}
	}
	return nil
}

// watch returns a context that ends when a master does.
func (m *masters) watch(ctx context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(ctx)
	for _, h := range m.hosts {
		go func() {
			select {
			case <-h.ended:
				cancel(m.lost())
			case <-ctx.Done():
			}
		}()
	}
	return ctx, func() { cancel(nil) }
}

// costs are what the masters need now.
func (m *masters) costs() ([]Cost, error) {
	var costs []Cost
	for _, h := range m.hosts {
		mem, err := memoryOf(h.cmd.Process.Pid)
		if err != nil {
			return nil, err
		}
		costs = append(costs, Cost{
			Master: h.name, Resident: mem.resident, Anonymous: mem.anonymous, Mapped: mem.mapped, Peak: mem.peak,
			Journal: occupied(h.journalDir), Metastore: occupied(h.metaDir),
		})
	}
	return costs, nil
}

// busy is the processor time that all masters have used.
func (m *masters) busy() time.Duration {
	var sum time.Duration
	for _, h := range m.hosts {
		if h.cmd != nil {
			if d, err := busyOf(h.cmd.Process.Pid); err == nil {
				sum += d
			}
		}
	}
	return sum
}

// awaitIdle waits, for five minutes at most, until the masters have checked the workers' reports and built their indexes. Unlike real ones,
// they share their processors.
func (m *masters) awaitIdle(ctx context.Context) {
	const period = 300 * time.Millisecond
	for end := time.Now().Add(5 * time.Minute); ctx.Err() == nil && time.Now().Before(end); {
		before := m.busy()
		if time.Sleep(period); m.busy()-before < period/4 {
			return
		}
	}
}

// reportPage is how many blocks one report of a simulated worker names.
const reportPage = 10_000

// simulatedWorker reports files to one master as cached, and drops those that it is told to. It has no bytes and serves nobody.
type simulatedWorker struct {
	id      int64
	cluster string
	files   []int64
}

// report runs until the stream ends. It calls heard when the master has all files.
func (w simulatedWorker) report(ctx context.Context, conn *grpc.ClientConn, heard func()) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := clusterpb.NewWorkersClient(conn).Report(ctx)
	if err != nil {
		return err
	}
	var sending sync.Mutex
	send := func(r *clusterpb.WorkerReport, files []int64, bytes int64) {
		r.WorkerId, r.ClusterId, r.Host, r.RpcPort = w.id, w.cluster, fmt.Sprintf("simulated-%d.invalid", w.id), 1
		r.Assembles, r.ReadsContent, r.Uploads = true, true, true
		for _, id := range files {
			r.Changes = append(r.Changes, &clusterpb.BlockChange{BlockId: wire.BlockID(id, 0), Bytes: bytes})
		}
		sending.Lock()
		defer sending.Unlock()
		_ = stream.Send(r) // Recv has the error
	}
	go func() {
		send(&clusterpb.WorkerReport{Reset_: true}, nil, 0)
		for page := range slices.Chunk(w.files, reportPage) {
			send(&clusterpb.WorkerReport{}, page, 1)
		}
		for ; ctx.Err() == nil; time.Sleep(time.Second) {
			send(&clusterpb.WorkerReport{Ticket: 1}, nil, 0)
		}
	}()
	for {
		orders, err := stream.Recv()
		if err != nil {
			return err
		}
		if orders.GetTold() > 0 {
			heard()
		}
		if orders.GetNumber() > 0 {
			send(&clusterpb.WorkerReport{Obeyed: orders.GetNumber()}, orders.GetFreeFiles(), 0)
		}
	}
}

// reportTo has all workers report to a master until ctx ends, and returns when that master has their files.
func (m *masters) reportTo(ctx context.Context, h *masterHost, workers []simulatedWorker) error {
	conn, err := auth.Self().Dial(m.network(), wire.HostPort(h.name, h.rpc))
	if err != nil {
		return err
	}
	context.AfterFunc(ctx, func() { conn.Close() })
	for _, w := range workers {
		result := make(chan error, 2)
		go func() { result <- w.report(ctx, conn, sync.OnceFunc(func() { result <- nil })) }()
		if err := <-result; err != nil {
			return fmt.Errorf("a simulated worker cannot report to %s: %w", h.name, err)
		}
	}
	return nil
}

// memory is what the kernel says of a process's memory, in bytes.
type memory struct{ resident, anonymous, mapped, peak int64 }

// memoryOf reads /proc/PID/status.
func memoryOf(pid int) (memory, error) {
	name := fmt.Sprintf("/proc/%d/status", pid)
	f, err := os.Open(name)
	if err != nil {
		return memory{}, err
	}
	defer f.Close()
	var m memory
	fields := map[string]*int64{"VmRSS": &m.resident, "RssAnon": &m.anonymous, "RssFile": &m.mapped, "VmHWM": &m.peak}
	lines := bufio.NewScanner(f)
	for lines.Scan() {
		key, value, _ := strings.Cut(lines.Text(), ":")
		field := fields[key]
		if field == nil {
			continue
		}
		if _, err := fmt.Sscanf(value, "%d kB", field); err != nil {
			return m, &fs.PathError{Op: "read", Path: name, Err: syscall.EPROTO}
		}
		*field <<= 10
	}
	return m, lines.Err()
}

// clockTick is the kernel's unit of processor time in /proc: USER_HZ, the same on all of Linux's common machines.
const clockTick = time.Second / 100

// busyOf is the processor time that a process has used.
func busyOf(pid int) (time.Duration, error) {
	name := fmt.Sprintf("/proc/%d/stat", pid)
	b, err := os.ReadFile(name)
	if err != nil {
		return 0, err
	}
	text := string(b)
	// The second field is the program's name in parentheses, and may hold anything.
	fields := strings.Fields(text[strings.LastIndexByte(text, ')')+1:])
	var user, system int64
	if len(fields) < 13 {
		return 0, &fs.PathError{Op: "read", Path: name, Err: syscall.EPROTO}
	}
	if _, err := fmt.Sscan(fields[11]+" "+fields[12], &user, &system); err != nil {
		return 0, &fs.PathError{Op: "read", Path: name, Err: syscall.EPROTO}
	}
	return time.Duration(user+system) * clockTick, nil
}

// ownBusy is the processor time that this process has used.
func ownBusy() time.Duration {
	var u unix.Rusage
	if unix.Getrusage(unix.RUSAGE_SELF, &u) != nil {
		return 0
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}

// occupied is the space that the files below dir take on disk. Files that come and go meanwhile may be missed.
func occupied(dir string) int64 {
	var total int64
	filepath.WalkDir(dir, func(_ string, d fs.DirEntry, err error) error {
		if err != nil || !d.Type().IsRegular() {
			return nil
		}
		if info, err := d.Info(); err == nil {
			if stat, ok := info.Sys().(*syscall.Stat_t); ok {
				total += stat.Blocks * 512
			}
		}
		return nil
	})
	return total
}

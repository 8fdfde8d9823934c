package up

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"goosefs/internal/retry"
)

// supervisor carries a plan out: it keeps the pods alive until it stops them.
type supervisor struct {
	supervisorOptions
	spawner *spawner
	failed  chan error    // holds the first crash loop
	hard    chan struct{} // closed: no more patience with pods that end
	once    sync.Once

	mu struct {
		sync.Mutex
		keepers []*keeper // in starting order
	}
}

// supervisorOptions are what a supervisor needs. Functions are called from the goroutine of each pod.
type supervisorOptions struct {
	layout  layout
	ledger  *ledger
	binary  string   // the program that every pod is
	env     []string // of every pod
	backoff backoff
	grace   time.Duration                          // between SIGTERM and SIGKILL
	poll    time.Duration                          // between two questions whether a pod that starts answers
	probe   func(ctx context.Context, p Pod) error // nil when the pod answers
	report  func(event)
	log     *slog.Logger
}

// event is what happened to a pod.
type event struct {
	kind     eventKind
	pod      string
	took     time.Duration // ready: since its start; died: until it is started again
	restarts int
	exit     string // died: how
	last     string // died: the last line of its log
}

type eventKind uint8

const (
	podReady eventKind = iota
	podDied
	podStopped
	podKilled // did not end in time
)

func newSupervisor(o supervisorOptions) *supervisor {
	if o.log == nil {
		o.log = slog.New(slog.DiscardHandler)
	}
	return &supervisor{supervisorOptions: o, spawner: newSpawner(), failed: make(chan error, 1), hard: make(chan struct{})}
}

// start begins to keep the pods alive. It does not wait for them.
func (s *supervisor) start(pods []Pod) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, p := range pods {
		k := &keeper{s: s, pod: p, stop: make(chan struct{}), ready: make(chan struct{}), done: make(chan struct{})}
		s.mu.keepers = append(s.mu.keepers, k)
		go k.run()
	}
}

// await returns when all pods started so far have answered once. It fails when one dies again and again, or when the
// limit has passed.
func (s *supervisor) await(ctx context.Context, limit time.Duration) error {
	timer := time.NewTimer(limit)
	defer timer.Stop()
	for _, k := range s.keepers() {
		select {
		case <-k.ready:
		case err := <-s.failed:
			return err
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-timer.C:
			return fmt.Errorf("%s did not answer within %s%s; see %s", k.pod.Name, limit, quoteTail(k.tail()), short(s.layout.log(k.pod.Name)))
		}
	}
	return nil
}

// stop ends all pods, the mount first, then workers, then masters, and returns when they are gone.
func (s *supervisor) stop() {
	for _, role := range []Role{RoleProxy, RoleFuse, RoleWorker, RoleMaster} {
		s.stopRole(role)
	}
	s.spawner.close()
}

// stopRole ends the pods of a role, and returns when they are gone.
func (s *supervisor) stopRole(role Role) {
	keepers := slices.DeleteFunc(s.keepers(), func(k *keeper) bool { return k.pod.Role != role })
	for _, k := range keepers {
		k.once.Do(func() { close(k.stop) })
	}
	for _, k := range keepers {
		<-k.done
	}
}

// kill makes a stop that runs, or will, end every pod by SIGKILL at once.
func (s *supervisor) kill() { s.once.Do(func() { close(s.hard) }) }

func (s *supervisor) keepers() []*keeper {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.mu.keepers)
}

// fail remembers the first crash loop for await.
func (s *supervisor) fail(err error) {
	select {
	case s.failed <- err:
	default:
	}
}

// record writes down what is new about a pod. A record that cannot be written must not stop the cluster.
func (s *supervisor) record(pod string, change func(*PodRecord)) {
	if err := s.ledger.updatePod(pod, change); err != nil {
		s.log.Warn("cannot write the record", "pod", pod, "err", err)
	}
}

func quoteTail(lines []string) string {
	if len(lines) == 0 {
		return ""
	}
	return ":\n    " + strings.Join(lines, "\n    ") + "\n"
}

// crashLoop is how many deaths in a row, without an answer in between, are too many while the cluster starts.
const crashLoop = 5

// keeper keeps one pod alive, in a goroutine of its own.
type keeper struct {
	s     *supervisor
	pod   Pod
	once  sync.Once
	stop  chan struct{} // closed: end the pod
	ready chan struct{} // closed when it has answered for the first time
	done  chan struct{} // closed when it is gone for good

	// Used by run only.
	restarts int

	mu struct {
		sync.Mutex
		answered bool // in this life
		reached  bool // ready is closed
		from     int64
	}
}

// run starts the pod until it is to stop.
func (k *keeper) run() {
	defer close(k.done)
	k.s.record(k.pod.Name, func(r *PodRecord) { r.Created = time.Now() })
	var delay time.Duration
	for unanswered := 0; ; k.restarts++ {
		begin := time.Now()
		exit := k.live()
		if k.stopping() {
			k.s.record(k.pod.Name, func(r *PodRecord) { r.Status, r.Ready, r.Process = StatusCompleted, false, nil })
			k.s.report(event{kind: podStopped, pod: k.pod.Name})
			return
		}
		delay = k.s.backoff.next(delay, time.Since(begin))
		k.s.record(k.pod.Name, func(r *PodRecord) {
			r.Status, r.Ready, r.Process, r.LastExit, r.Restarts = StatusBackOff, false, nil, exit, k.restarts+1
		})
		tail := k.tail()
		e := event{kind: podDied, pod: k.pod.Name, took: delay, restarts: k.restarts + 1, exit: exit}
		if len(tail) > 0 {
			e.last = tail[len(tail)-1]
		}
		k.s.report(e)
		if unanswered++; k.hasAnswered() {
			unanswered = 0
		}
		if unanswered == crashLoop {
			k.s.fail(fmt.Errorf("%s ended %d times before it answered, the last time with %s%s", k.pod.Name, crashLoop, exit, quoteTail(tail)))
		}
		select {
		case <-time.After(delay):
		case <-k.stop:
		}
		if k.stopping() {
			k.s.record(k.pod.Name, func(r *PodRecord) { r.Status = StatusCompleted })
			return
		}
	}
}

// live is one life of the pod, from start to end. It returns how it ended.
func (k *keeper) live() (exit string) {
	k.mu.Lock()
	k.mu.answered = false
	k.mu.Unlock()
	log, err := k.openLog()
	if err != nil {
		return err.Error()
	}
	last := syscall.SIGTERM
	if k.pod.Role == RoleFuse { // it would unmount, and programs would go on in the folder below
		last = syscall.SIGKILL
	}
	cmd, err := k.s.spawner.start(k.s.binary, append([]string{"goosefs"}, k.pod.Args...), k.environment(), log, last)
	log.Close()
	if err != nil {
		return err.Error()
	}
	id, err := identify(cmd.Process.Pid)
	if err != nil {
		id = ProcessID{PID: cmd.Process.Pid} // ended already: it is a zombie until Wait below, so this is rare
	}
	k.s.record(k.pod.Name, func(r *PodRecord) {
		r.Status, r.Ready, r.Process, r.Started, r.Restarts = StatusRunning, false, &id, time.Now(), k.restarts
	})
	if err := writeFile(k.s.layout.pid(k.pod.Name), []byte(strconv.Itoa(id.PID)+"\n"), 0o644); err != nil {
		k.s.log.Warn("cannot write the pid", "pod", k.pod.Name, "err", err)
	}
	defer os.Remove(k.s.layout.pid(k.pod.Name))

	ctx, cancel := context.WithCancel(context.Background())
	var probing sync.WaitGroup
	probing.Go(func() { k.awaitAnswer(ctx, time.Now()) })
	ended := make(chan struct{})
	go func() {
		cmd.Wait() // the state says how it ended
		close(ended)
	}()
	select {
	case <-ended:
	case <-k.stop:
		k.end(cmd, ended)
	}
	cancel()
	probing.Wait()
	return cmd.ProcessState.String()
}

// end asks the pod to end, and insists when it takes too long. It returns when ended is closed, which is right after the
// process was reaped; pids are not used again as fast as that.
func (k *keeper) end(cmd *exec.Cmd, ended <-chan struct{}) {
	k.s.record(k.pod.Name, func(r *PodRecord) { r.Status = StatusTerminating })
	group := -cmd.Process.Pid
	syscall.Kill(group, syscall.SIGTERM)
	timer := time.NewTimer(k.s.grace)
	defer timer.Stop()
	select {
	case <-ended:
		return
	case <-timer.C:
	case <-k.s.hard:
	}
	syscall.Kill(group, syscall.SIGKILL)
	<-ended
	k.s.report(event{kind: podKilled, pod: k.pod.Name})
}

// awaitAnswer asks the pod until it answers for the first time in this life.
func (k *keeper) awaitAnswer(ctx context.Context, begin time.Time) {
	for k.s.probe(ctx, k.pod) != nil {
		if !retry.Sleep(ctx, k.s.poll) {
			return
		}
	}
	if ctx.Err() != nil {
		return
	}
	k.s.record(k.pod.Name, func(r *PodRecord) { r.Ready = true })
	k.s.report(event{kind: podReady, pod: k.pod.Name, took: time.Since(begin), restarts: k.restarts})
	k.mu.Lock()
	defer k.mu.Unlock()
	k.mu.answered = true
	if !k.mu.reached {
		k.mu.reached = true
		close(k.ready)
	}
}

func (k *keeper) hasAnswered() bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.mu.answered
}

func (k *keeper) stopping() bool {
	select {
	case <-k.stop:
		return true
	default:
		return false
	}
}

// environment is that of all pods with what this one has on top.
func (k *keeper) environment() []string {
	env := append([]string{}, k.s.env...)
	for _, name := range sortedKeys(k.pod.Env) {
		env = append(env, name+"="+k.pod.Env[name])
	}
	return append(env, "GOOSEFS_CONF_DIR="+k.s.layout.podConf(k.pod.Name))
}

// backoff decides how long a pod that died stays down.
type backoff struct {
	first   time.Duration // after the first death
	max     time.Duration // the delay doubles up to this
	healthy time.Duration // a pod that lived this long begins anew
}

// standardBackoff is what `up` uses.
func standardBackoff() backoff {
	return backoff{first: 500 * time.Millisecond, max: 30 * time.Second, healthy: time.Minute}
}

// next is the delay after a life of that length, when the delay before it was last (0: it was the first start).
func (b backoff) next(last, life time.Duration) time.Duration {
	if last == 0 || life >= b.healthy {
		return b.first
	}
	return min(2*last, b.max)
}

// spawner starts child processes that end when this process ends, even by kill -9: the kernel sends them a signal.
//
// The kernel counts the parent by thread, not by process (prctl(2), PR_SET_PDEATHSIG), and Go's threads come and go. So
// all children are started from one goroutine that is locked to its thread for as long as the spawner lives.
type spawner struct {
	requests chan func()
}

func newSpawner() *spawner {
	s := &spawner{requests: make(chan func())}
	go func() {
		runtime.LockOSThread() // never unlocked: the thread ends with the goroutine
		for f := range s.requests {
			f()
		}
	}()
	return s
}

// close ends the thread; children that still live get their signal.
func (s *spawner) close() { close(s.requests) }

// start starts the command, in a process group of its own, so that Ctrl-C on the terminal reaches only `up`. Output goes
// to log. The process gets the signal last when `up` ends.
func (s *spawner) start(path string, args, env []string, log *os.File, last syscall.Signal) (*exec.Cmd, error) {
	cmd := &exec.Cmd{
		Path: path, Args: args, Env: env, Stdout: log, Stderr: log,
		SysProcAttr: &syscall.SysProcAttr{Setpgid: true, Pdeathsig: last},
	}
	started := make(chan error, 1)
	s.requests <- func() { started <- cmd.Start() }
	if err := <-started; err != nil {
		return nil, err
	}
	return cmd, nil
}

// A log that has grown to this is put aside as POD.log.1 when its pod starts.
const maxLog = 64 << 20

// openLog opens the pod's log for one life of it.
func (k *keeper) openLog() (*os.File, error) {
	path := k.s.layout.log(k.pod.Name)
	if info, err := os.Stat(path); err == nil && info.Size() > maxLog {
		if err := os.Rename(path, path+".1"); err != nil {
			return nil, err
		}
	}
	f, err := os.OpenFile(path, os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o644)
	if err != nil {
		return nil, err
	}
	end, err := f.Seek(0, io.SeekEnd)
	if err != nil {
		f.Close()
		return nil, err
	}
	k.mu.Lock()
	k.mu.from = end
	k.mu.Unlock()
	return f, nil
}

// tail returns the last lines that the pod printed in its latest life.
func (k *keeper) tail() []string {
	k.mu.Lock()
	from := k.mu.from
	k.mu.Unlock()
	return lastLines(k.s.layout.log(k.pod.Name), from, 5)
}

// lastLines returns at most n lines from the end of a file, but none that begins before from.
func lastLines(path string, from int64, n int) []string {
	f, err := os.Open(path)
	if err != nil {
		return nil
	}
	defer f.Close()
	size, err := f.Seek(0, io.SeekEnd)
	if err != nil {
		return nil
	}
	const window = 8 << 10
	begin := max(from, size-window)
	data, err := io.ReadAll(io.NewSectionReader(f, begin, size-begin))
	if err != nil {
		return nil
	}
	if begin > from { // in the middle of a line
		if i := bytes.IndexByte(data, '\n'); i >= 0 {
			data = data[i+1:]
		}
	}
	var lines []string
	for line := range strings.Lines(string(data)) {
		if line = strings.TrimRight(line, " \r\n"); line != "" {
			lines = append(lines, line)
		}
	}
	return lines[max(0, len(lines)-n):]
}

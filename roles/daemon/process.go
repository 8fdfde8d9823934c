package daemon

import (
	"bytes"
	"context"
	"errors"
	"io"
	"log/slog"
	"net/http"
	"os"
	"os/signal"
	"sync"
	"syscall"
	"time"

	"goosefs/internal/conf"
)

// A Service is what a process runs: a master, a worker, a mount, or a local cluster.
type Service struct {
	Ready func()      // reports that it has started; not called if the process was told to stop before
	Does  Duty        // what a service manager is told
	Pages PageService // what its web pages tell; they ask does.alive whether it lives
	// Console is served at the web port; nil: the service has no master.
	Console Console
	// Reload takes over what changed in the configuration, or nothing with an error; nil: only the level of the log can change.
	Reload func(*conf.Conf) error
	Ended  <-chan struct{} // closed when the service ends by itself; nil if it never does
	Err    func() error    // why it ended by itself
	Stop   func() error    // ends it when the process is told to stop
}

// A Console starts the console of a master whose web port is open, which ends with ctx. It returns nil if there is to be none.
type Console func(ctx context.Context, cfg *conf.Conf, log *slog.Logger) http.Handler

// Duty is what a service is there for.
type Duty struct {
	Needs string                      // what await waits for
	Await func(context.Context) error // returns when the service does its job; nil: it does since it has started
	Alive func()                      // does not return while the service is stuck; nil: it never is
}

// Run is the life of a process: it reads the configuration, starts the service, and stops it when ctx ends or on SIGINT
// or SIGTERM; a second signal ends the process at once. SIGHUP reloads the configuration. The log and warnings go to w. systemd
// is told how the service is doing.
func (e Env) Run(ctx context.Context, role conf.Role, w io.Writer, start func(context.Context, *conf.Conf, *slog.Logger) (Service, error)) error {
	SurviveLostReader()
	cfg, err := e.Load(role, Warnings(w))
	if err != nil {
		return err
	}
	level := new(slog.LevelVar)
	level.Set(logLevel(cfg))
	log := WithLevel(newLogger(cfg, w, level), level)
	if !e.Held && !e.Quiet {
		LogSettings(role, cfg, log)
	}
	if !e.Held {
		defer Publish(role, cfg, log)()
	}
	manager := NewNotifier(log)
	reloader := newReloader(e, role, cfg, level, log, w)
	defer OnSignal(func() {
		defer manager.reloading()()
		reloader.reload()
	}, syscall.SIGHUP)()
	if cfg.Bool("goosefs.conf.follow") && cfg.File() != "" {
		following, stop := context.WithCancel(ctx)
		defer stop()
		go follow(following, cfg.File(), followEvery, reloader.reload)
	}
	limitHeap(cfg, log)
	defer TrimMemorySoon()()
	stopProfile, err := profile(cfg, log)
	if e.Held && errors.Is(err, syscall.EADDRINUSE) { // by the process before, which may wait for this one
		log.Warn("cannot serve profiles", "err", err)
		stopProfile, err = func() {}, nil
	}
	if err != nil {
		return err
	}
	defer stopProfile()
	ctx, second, end := e.StopSignals(ctx)
	defer end()
	if role == conf.RoleMaster {
		PaceGC(ctx, GCPercent)
	}
	pages := openPages(e, role, cfg, log)
	defer pages.Close()
	ended := make(chan error, 1)
	go func() {
		ended <- runUntilEnd(ctx, log, manager, pages, func() (Service, error) {
			s, err := start(ctx, cfg, log)
			if err == nil {
				reloader.serve(s.Reload)
				s.Pages.Metrics = WithCertificates(s.Pages.Metrics, cfg, role)
				if s.Console != nil && pages != nil {
					s.Pages.Console, s.Pages.Hosts = s.Console(ctx, cfg, log), consoleHosts(cfg)
				}
			}
			return s, err
		})
	}()
	select {
	case err := <-ended:
		return err
	case <-second:
		return ErrSecondSignal
	}
}

// runUntilEnd starts a service and returns when it has ended, by itself or because ctx did.
func runUntilEnd(ctx context.Context, log *slog.Logger, manager *Notifier, pages *PageServer, start func() (Service, error)) error {
	s, err := start()
	if err != nil {
		return err
	}
	if ctx.Err() == nil {
		s.Ready()
	}
	defer manager.follow(ctx, s.Does)()
	s.Pages.Alive = s.Does.Alive
	pages.Follow(s.Pages)
	defer pages.Stopping()
	select {
	case <-ctx.Done():
		log.Info("stopping")
		manager.Stopping()
		pages.Stopping()
		return s.Stop()
	case <-s.Ended:
		return s.Err()
	}
}

// ErrSecondSignal ends a process that was still stopping.
var ErrSecondSignal = errors.New("a second signal ended the process before it had stopped")

// StopSignals returns a context that ends with ctx or on the first SIGINT or SIGTERM. second is closed on the next one.
// It does not rely on the default action of signals: process 1 of a container has none.
func StopSignals(ctx context.Context) (stopping context.Context, second <-chan struct{}, end func()) {
	stopping, cancel := context.WithCancel(ctx)
	twice, n, began := make(chan struct{}), 0, time.Time{}
	endSignals := OnSignal(func() {
		switch {
		case n == 0:
			began = time.Now()
			cancel()
		case n > 1 || time.Since(began) < sameSignal:
			return
		default:
			close(twice)
		}
		n++
	}, syscall.SIGINT, syscall.SIGTERM)
	return stopping, twice, func() {
		endSignals()
		cancel()
	}
}

// StopSignals is the function of that name, except in the processes of goosefs run, which only ctx ends.
func (e Env) StopSignals(ctx context.Context) (stopping context.Context, second <-chan struct{}, end func()) {
	if !e.Supervised {
		return StopSignals(ctx)
	}
	stopping, end = context.WithCancel(ctx)
	return stopping, nil, end
}

// Supervise returns the Env of a process of goosefs run. Launchers signal every process of a job, and the cache has to outlast the program.
func Supervise(e Env) Env {
	signal.Notify(make(chan os.Signal, 1), syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP, syscall.SIGQUIT)
	e.Supervised = true
	return e
}

// sameSignal is how soon after the first signal another one is taken for the same: when a parent process ends, the kernel may
// send the signal that its children asked for once for each of its threads.
const sameSignal = 100 * time.Millisecond

// SurviveLostReader makes writes to stdout and stderr fail when nobody reads them any more, as after a restart of journald.
// Without a handler Go ends the process. The handler stays, for the last message of the process too. Child processes do
// not inherit it, as they would if the signal was ignored.
func SurviveLostReader() { signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE) }

// OnSignal calls do for each signal that the process gets, until stop is called.
func OnSignal(do func(), which ...os.Signal) (stop func()) {
	signals, over, done := make(chan os.Signal, 2), make(chan struct{}), make(chan struct{})
	signal.Notify(signals, which...)
	go func() {
		defer close(done)
		for {
			select {
			case <-signals:
				do()
			case <-over:
				return
			}
		}
	}()
	return func() {
		signal.Stop(signals)
		close(over)
		<-done
	}
}

// reloader has a running process read its configuration again.
type reloader struct {
	read  func() (*conf.Conf, error)
	role  conf.Role
	level *slog.LevelVar
	log   *slog.Logger

	mu      sync.Mutex
	now     *conf.Conf             // what is in force
	service func(*conf.Conf) error // takes over what changed, or nothing; nil: it takes nothing, or has not started
}

func newReloader(e Env, role conf.Role, now *conf.Conf, level *slog.LevelVar, log *slog.Logger, w io.Writer) *reloader {
	read := func() (*conf.Conf, error) { return e.Load(role, Warnings(w)) }
	return &reloader{read: read, role: role, level: level, log: log, now: now}
}

// serve names the service that takes over changes, those since its start was begun among them.
func (r *reloader) serve(service func(*conf.Conf) error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.service = service
	if err := r.take(r.now); err != nil {
		r.log.Error("the service does not take over a change of the configuration during its start", "err", err)
	}
}

func (r *reloader) take(c *conf.Conf) error {
	if r.service == nil {
		return nil
	}
	return r.service(c)
}

// reload takes over what a running process can, and logs what is in force now and what needs a restart. A configuration with a
// mistake changes nothing.
func (r *reloader) reload() {
	r.mu.Lock()
	defer r.mu.Unlock()
	read, err := r.read()
	now := r.now
	if err == nil {
		now = r.now.Reload(read)
		err = r.take(now)
	}
	if err != nil {
		r.log.Error("cannot reload the configuration: the process goes on with the one it has", "err", err)
		return
	}
	was := r.level.Level()
	r.level.Set(logLevel(now))
	text, severity := "reloaded the configuration", slog.LevelInfo
	facts := []any{"level", r.level, "was", was}
	if changed := r.now.Changes(now, r.role); len(changed) > 0 {
		var values []string
		for _, e := range changed {
			values = append(values, e.Name+"="+e.Shown())
		}
		facts = append(facts, "changed", values)
	}
	if waiting := now.Changes(read, r.role); len(waiting) > 0 {
		var names []string
		for _, e := range waiting {
			names = append(names, e.Name)
		}
		text, severity = "reloaded the configuration, but some properties need a restart", slog.LevelWarn
		facts = append(facts, "restart", names)
	}
	r.now = now
	r.log.Log(context.Background(), max(was, r.level.Level(), severity), text, facts...)
}

// followEvery is how often a process that follows its properties file looks at it.
const followEvery = 5 * time.Second

// follow calls changed when a file has another content than when it was called last, until ctx ends. A file that is gone, or is being
// written, has not changed yet.
func follow(ctx context.Context, file string, every time.Duration, changed func()) {
	now, _ := os.ReadFile(file)
	tick := time.NewTicker(every)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		if read, err := os.ReadFile(file); err == nil && len(read) > 0 && !bytes.Equal(read, now) {
			now = read
			changed()
		}
	}
}

package roles

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"strings"
	"syscall"

	"goosefs/internal/conf"
	"goosefs/internal/wire/enroll"
	"goosefs/roles/daemon"
	"goosefs/roles/master"

	"github.com/urfave/cli/v2"
)

// A service is what a process runs: a master, a worker, a mount, or a local cluster.
type service struct {
	ready func()             // reports that it has started; not called if the process was told to stop before
	does  duty               // what a service manager is told
	pages daemon.PageService // what its web pages tell; they ask does.alive whether it lives
	// master has its console served at the web port; nil: the service has no master.
	master *master.Master
	// reload takes over what changed in the configuration, or nothing with an error; nil: only the level of the log can change.
	reload func(*conf.Conf) error
	ended  <-chan struct{} // closed when the service ends by itself; nil if it never does
	err    func() error    // why it ended by itself
	stop   func() error    // ends it when the process is told to stop
}

// duty is what a service is there for.
type duty struct {
	needs string                      // what await waits for
	await func(context.Context) error // returns when the service does its job; nil: it does since it has started
	alive func()                      // does not return while the service is stuck; nil: it never is
}

// run is the life of a process: it reads the configuration, starts the service, and stops it when ctx ends or on SIGINT
// or SIGTERM; a second signal ends the process at once. SIGHUP reloads the configuration. The log and warnings go to w. systemd
// is told how the service is doing.
func (e Env) run(ctx context.Context, role conf.Role, w io.Writer, start func(context.Context, *conf.Conf, *slog.Logger) (service, error)) error {
	surviveLostReader()
	cfg, err := e.load(role, warnings(w))
	if err != nil {
		return err
	}
	level := new(slog.LevelVar)
	level.Set(logLevel(cfg))
	log := daemon.WithLevel(newLogger(cfg, w, level), level)
	if !e.held && !e.quiet {
		logSettings(role, cfg, log)
	}
	if !e.held {
		defer publish(role, cfg, log)()
	}
	manager := newManager(log)
	reloader := e.newReloader(role, cfg, level, log, w)
	defer onSignal(func() {
		defer manager.reloading()()
		reloader.reload()
	}, syscall.SIGHUP)()
	if cfg.Bool("goosefs.conf.follow") && cfg.File() != "" {
		following, stop := context.WithCancel(ctx)
		defer stop()
		go follow(following, cfg.File(), followEvery, reloader.reload)
	}
	limitHeap(cfg, log)
	defer trimMemorySoon()()
	stopProfile, err := profile(cfg, log)
	if e.held && errors.Is(err, syscall.EADDRINUSE) { // by the process before, which may wait for this one
		log.Warn("cannot serve profiles", "err", err)
		stopProfile, err = func() {}, nil
	}
	if err != nil {
		return err
	}
	defer stopProfile()
	ctx, second, end := e.stopSignals(ctx)
	defer end()
	if role == conf.RoleMaster {
		paceGC(ctx, gcPercent)
	}
	pages := e.pages(role, cfg, log)
	defer pages.Close()
	ended := make(chan error, 1)
	go func() {
		ended <- serve(ctx, log, manager, pages, func() (service, error) {
			s, err := start(ctx, cfg, log)
			if err == nil {
				reloader.serve(s.reload)
				s.pages.Metrics = withCertificates(s.pages.Metrics, cfg, role)
				if s.master != nil && pages != nil {
					s.pages.Console, s.pages.Hosts = e.console(ctx, s.master, cfg, log), consoleHosts(cfg)
					s.pages.Events = s.master.Events()
				}
			}
			return s, err
		})
	}()
	select {
	case err := <-ended:
		return err
	case <-second:
		return errSecondSignal
	}
}

// serve starts a service and returns when it has ended, by itself or because ctx did.
func serve(ctx context.Context, log *slog.Logger, manager *manager, pages *daemon.PageServer, start func() (service, error)) error {
	s, err := start()
	if err != nil {
		return err
	}
	if ctx.Err() == nil {
		s.ready()
	}
	defer manager.follow(ctx, s.does)()
	s.pages.Alive = s.does.alive
	pages.Follow(s.pages)
	defer pages.Stopping()
	select {
	case <-ctx.Done():
		log.Info("stopping")
		manager.stopping()
		pages.Stopping()
		return s.stop()
	case <-s.ended:
		return s.err()
	}
}

// logReady returns a service's ready that logs the facts about it, which are pairs of name and value.
func (e Env) logReady(log *slog.Logger, name string, facts ...any) func() {
	return func() {
		facts = append(append([]any{"version", e.Version}, facts...), "pid", os.Getpid(), "release", e.Release, "formats", Formats())
		log.Info(name+" is up", slog.Group("facts", facts...))
	}
}

// logger writes to w what the configured level lets through.
func logger(c *conf.Conf, w io.Writer) *slog.Logger { return newLogger(c, w, logLevel(c)) }

func newLogger(c *conf.Conf, w io.Writer, level slog.Leveler) *slog.Logger {
	options := &slog.HandlerOptions{Level: level}
	handler := func(w io.Writer) slog.Handler { return slog.NewTextHandler(w, options) }
	if c.String("goosefs.logs.format") == "json" {
		handler = func(w io.Writer) slog.Handler { return slog.NewJSONHandler(w, options) }
	}
	if daemon.JournalReads(w, os.Getenv) {
		options.ReplaceAttr = withoutTime
		return slog.New(daemon.JournalHandler(w, handler))
	}
	return slog.New(handler(w))
}

// withoutTime leaves the time to the journal, which notes it.
func withoutTime(groups []string, a slog.Attr) slog.Attr {
	if len(groups) == 0 && a.Key == slog.TimeKey {
		return slog.Attr{}
	}
	return a
}

// warnings is where warnings about the configuration go, which is read before there is a log.
func warnings(w io.Writer) io.Writer {
	if daemon.JournalReads(w, os.Getenv) {
		return daemon.JournalAt(w, daemon.JournalWarning)
	}
	return w
}

func logLevel(c *conf.Conf) (level slog.Level) {
	level.UnmarshalText([]byte(strings.ToUpper(c.String("goosefs.logs.level")))) // conf has checked it
	return level
}

// noArguments is the error of a command that takes no arguments and got some. What was meant may be an option.
func noArguments(c *cli.Context) error {
	if !c.Args().Present() {
		return nil
	}
	return cli.Exit(fmt.Sprintf("%s: unexpected %q; the command takes no arguments", c.Command.Name, c.Args().First()), 2)
}

// exit makes the exit code 1 of a command that failed.
func exit(err error) error {
	if err == nil || errors.Is(err, enroll.ErrStopped) {
		return nil
	}
	text := strings.TrimSpace(err.Error())
	if errors.Is(err, fs.ErrPermission) && os.Geteuid() != 0 {
		text += "; run goosefs as root, or as the owner"
	}
	return cli.Exit(text, 1)
}

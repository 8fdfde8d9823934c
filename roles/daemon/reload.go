package daemon

import (
	"bytes"
	"context"
	"io"
	"log/slog"
	"os"
	"sync"
	"time"

	"goosefs/internal/conf"
)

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

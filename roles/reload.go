package roles

import (
	"context"
	"io"
	"log/slog"
	"sync"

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

func (e Env) newReloader(role conf.Role, now *conf.Conf, level *slog.LevelVar, log *slog.Logger, w io.Writer) *reloader {
	read := func() (*conf.Conf, error) { return e.load(role, warnings(w)) }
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

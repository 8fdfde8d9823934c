package roles

import (
	"context"
	"log/slog"
	"os"
	"sync"

	"goosefs/roles/daemon"
)

// manager tells systemd how a service is doing, if systemd runs it.
type manager struct {
	daemon.Manager
	log *slog.Logger

	mu    sync.Mutex // one message after the other
	ready bool       // the manager was told so
}

func newManager(log *slog.Logger) *manager {
	return &manager{Manager: daemon.ManagerFromEnv(os.Getenv, os.Getpid()), log: log}
}

// follow says when the service does its job, and from then on that it lives, until ctx ends or end is called.
func (m *manager) follow(ctx context.Context, d duty) (end func()) {
	if m.Manager == (daemon.Manager{}) {
		return func() {}
	}
	ctx, cancel := context.WithCancel(ctx)
	var working sync.WaitGroup
	working.Go(func() {
		if d.await != nil {
			m.tell(m.Waiting(d.needs))
			if d.await(ctx) != nil {
				return
			}
		}
		if !m.announce(ctx) {
			return
		}
		if d.alive == nil {
			d.alive = func() {}
		}
		go m.Watch(ctx, d.alive) // not waited for: it may be stuck
	})
	return func() {
		cancel()
		working.Wait()
	}
}

// announce says that the service does its job, unless it is stopping.
func (m *manager) announce(ctx context.Context) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	if ctx.Err() != nil {
		return false
	}
	m.ready = true
	m.tell(m.Ready())
	return true
}

// reloading says that the configuration is read again, until done is called. A service that is not ready yet does not say so:
// the end of the reload would say that it is.
func (m *manager) reloading() (done func()) {
	m.mu.Lock()
	if !m.ready {
		return m.mu.Unlock
	}
	m.tell(m.Reloading())
	return func() {
		m.tell(m.Ready())
		m.mu.Unlock()
	}
}

func (m *manager) stopping() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.ready = false
	m.tell(m.Stopping())
}

func (m *manager) tell(err error) {
	if err != nil {
		m.log.Warn("cannot tell the service manager how the service is doing", "err", err)
	}
}

package worker

import (
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"goosefs/conf"
	"goosefs/wire"
)

const permissionsProperty = "goosefs.security.authorization.permission.enabled"

// enforcement says whether a worker enforces permissions. With TLS and no setting of its own, it does until a master has spoken, and
// then if any master does. Enforcing is safe when in doubt, because the leader decides about each file.
type enforcement struct {
	on      atomic.Bool
	follows bool // the masters

	mu struct {
		sync.Mutex
		told map[string]bool // by master
	}
}

func newEnforcement(o Options) *enforcement {
	_, hasTLS := o.Network.(*wire.TLS)
	e := &enforcement{follows: hasTLS && !o.Permissions && (o.Conf == nil || !o.Conf.Set(permissionsProperty))}
	e.on.Store(o.Permissions || e.follows)
	e.mu.told = map[string]bool{}
	return e
}

// learn takes what a master says of itself.
func (e *enforcement) learn(master string, on bool) {
	if !e.follows {
		return
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	e.mu.told[master] = on
	e.on.Store(slices.Contains(slices.Collect(maps.Values(e.mu.told)), true))
}

// forget leaves a master that is gone out of later decisions.
func (e *enforcement) forget(master string) {
	e.mu.Lock()
	defer e.mu.Unlock()
	delete(e.mu.told, master)
}

// confInForce is the configuration with what this worker has from the masters; nil in tests that configure it otherwise.
func (w *Worker) confInForce() *conf.Conf {
	if c := w.conf.Load(); c == nil || !w.permissions.on.Load() {
		return c
	}
	return w.conf.Load().WithDetected("the cluster", permissionsProperty, "true")
}

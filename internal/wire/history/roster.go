package history

import (
	"log/slog"
	"slices"
	"sync"
)

// FORMERLY Package roster knows the masters of a process's cluster, across restarts, and decides whether the process may follow another cluster.

// Roster has the configured masters, and the members that a cluster last named. A process that was given one master thus finds the others
// when that one is down.
//
// Lock order: survey, saving, mu. Only mu is taken on the path of ordinary calls.
type Roster struct {
	configured []string
	file       string // empty: nothing is remembered
	log        *slog.Logger

	survey survey
	saving sync.Mutex
	mu     struct {
		sync.Mutex
		known record
	}
}

// record is a cluster with the addresses at which clients reach its masters. It is never modified.
type record struct {
	Cluster string   `json:"cluster"`
	Masters []string `json:"masters"`
}

// NewRoster returns the roster of a configuration. Unless dir is empty, it remembers the members there. Each list of configured masters has its
// own file, so a process that is pointed at other masters is not drawn back to the old ones.
func NewRoster(configured []string, dir string, log *slog.Logger) *Roster {
	r := &Roster{configured: slices.Clone(configured), log: log}
	if dir != "" {
		r.file = fileOf(dir, configured)
		var err error
		if r.mu.known, err = load(r.file); err != nil {
			log.Warn("cannot read the remembered masters: using the configured ones", "file", r.file, "err", err)
		}
	}
	return r
}

func (r *Roster) known() record {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.mu.known
}

// Cluster returns the id of the cluster that last named its members, or "".
func (r *Roster) Cluster() string { return r.known().Cluster }

// Addresses returns the configured masters, in their order, and then the other members.
func (r *Roster) Addresses() []string {
	all := slices.Clone(r.configured)
	for _, addr := range r.known().Masters {
		if !slices.Contains(all, addr) {
			all = append(all, addr)
		}
	}
	return all
}

// Learn notes the members of the process's cluster. It writes only when they change, and nothing for a single master.
func (r *Roster) Learn(cluster string, members []string) {
	members = slices.DeleteFunc(slices.Sorted(slices.Values(members)), func(addr string) bool { return addr == "" })
	r.saving.Lock()
	defer r.saving.Unlock()
	old, now := r.known(), record{cluster, members}
	if len(members) == 0 || old.Cluster == cluster && slices.Equal(old.Masters, members) {
		return
	}
	r.mu.Lock()
	r.mu.known = now
	r.mu.Unlock()
	if r.file == "" || max(len(r.configured), len(old.Masters), len(members)) == 1 {
		return
	}
	if err := save(r.file, now); err != nil && len(members) > len(r.configured) {
		r.log.Warn("cannot remember the masters for the next start: list all in goosefs.master.rpc.addresses", "masters", members, "err", err)
	}
}

package history

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"goosefs/internal/host"
)

// Roster knows the masters of a process's cluster, across restarts, and decides whether the process may follow another cluster.
//
// It has the configured masters, and the members that a cluster last named. A process that was given one master thus finds the others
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

const (
	askTimeout = 3 * time.Second
	verdictFor = 500 * time.Millisecond // at most one survey runs in this time
	silentFor  = 30 * time.Second       // a cluster that is silent for less may be restarting
)

// RosterAsk returns the id of the cluster that the master at an address belongs to, or "" if it does not tell.
type RosterAsk func(ctx context.Context, addr string) (cluster string)

// survey is the last time that all masters were asked for a cluster.
type survey struct {
	sync.Mutex
	cluster     string
	at          time.Time
	stays       bool
	silentSince time.Time
	warned      bool
}

// Stays reports whether a process has to stay with its cluster although a master of another one leads. It stays while any master answers
// for its cluster. If none does, it leaves at once when they have been replaced, and otherwise after they have been silent for a while.
func (r *Roster) Stays(ctx context.Context, cluster string, ask RosterAsk) bool {
	if cluster == "" {
		return false
	}
	s := &r.survey
	s.Lock()
	defer s.Unlock()
	switch age := time.Since(s.at); {
	case s.cluster != cluster, age > silentFor:
		s.cluster, s.silentSince, s.warned = cluster, time.Now(), false
	case age < verdictFor:
		return s.stays
	}
	own, foreign := r.Find(ctx, cluster, ask)
	if ctx.Err() != nil {
		return true
	}
	if s.at = time.Now(); own != "" {
		s.silentSince = s.at
	}
	s.stays = own != "" || !r.replaced(cluster, foreign) && s.at.Sub(s.silentSince) < silentFor
	if s.stays && !s.warned {
		s.warned = true
		r.log.Warn("the masters are not one cluster: staying with the present one; goosefs fsadmin doctor says how to mend that", "cluster", cluster)
	}
	return s.stays
}

// Find asks all masters at once, and returns the first that answers for a cluster. If none does, it returns those of other clusters.
func (r *Roster) Find(ctx context.Context, cluster string, ask RosterAsk) (own string, foreign []string) {
	type answer struct{ addr, cluster string }
	var asking sync.WaitGroup
	defer asking.Wait()
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	addrs := r.Addresses()
	answers := make(chan answer, len(addrs))
	for _, addr := range addrs {
		asking.Go(func() { answers <- answer{addr, ask(ctx, addr)} })
	}
	for range addrs {
		switch a := <-answers; a.cluster {
		case "":
		case cluster:
			return a.addr, nil
		default:
			foreign = append(foreign, a.addr)
		}
	}
	return "", foreign
}

// replaced reports whether a silent cluster is not worth waiting for: its members are unknown, or other clusters have taken the addresses
// of so many that the rest are no majority, or all the configured ones.
func (r *Roster) replaced(cluster string, foreign []string) bool {
	left := func(addrs []string) int {
		return len(slices.DeleteFunc(slices.Clone(addrs), func(addr string) bool { return slices.Contains(foreign, addr) }))
	}
	known := r.known()
	return known.Cluster != cluster || left(known.Masters) <= len(known.Masters)/2 || left(r.configured) == 0
}

// fileOf names the file of a configuration. It has the user's id, because users may share a folder but not their files.
func fileOf(dir string, configured []string) string {
	sum := sha256.Sum256([]byte(strings.Join(slices.Sorted(slices.Values(configured)), ",")))
	return filepath.Join(dir, fmt.Sprintf("masters-%d-%x.json", os.Geteuid(), sum[:6]))
}

// load reads a record, if there is one. It refuses another user's file, which could lead the process to that user's masters.
func load(file string) (r record, err error) {
	f, err := os.OpenFile(file, os.O_RDONLY|syscall.O_NOFOLLOW|syscall.O_NONBLOCK, 0)
	if errors.Is(err, fs.ErrNotExist) {
		return r, nil
	}
	if err != nil {
		return r, err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return r, err
	}
	if int(info.Sys().(*syscall.Stat_t).Uid) != os.Geteuid() {
		return r, errors.New("it belongs to another user")
	}
	if err := json.NewDecoder(f).Decode(&r); err != nil {
		return record{}, err
	}
	return r, nil
}

// save replaces the file, whole or not at all.
func save(file string, r record) error {
	if err := os.MkdirAll(filepath.Dir(file), 0o755); err != nil {
		return err
	}
	text, err := json.Marshal(r)
	if err != nil {
		return err
	}
	return host.WriteFile(file, append(text, '\n'), 0o600)
}

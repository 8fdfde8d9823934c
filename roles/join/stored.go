package join

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"goosefs/internal/conf"
	"goosefs/internal/pki"
	"goosefs/internal/wire"
	"goosefs/internal/wire/enroll"
	"goosefs/roles/master/offline"
	"goosefs/roles/systemd/units"
)

// checkStored refuses a setup with which a process would not start on what the host has stored, or would leave its cluster.
func (h *localHost) checkStored(ctx context.Context, p *plan) error {
	if os.Geteuid() != 0 { // a dry run, which cannot read the folders
		return nil
	}
	old, _, err := p.site.load(conf.RoleWorker, asArguments(p.site.stored))
	if err != nil || p.before == nil {
		old = nil
	}
	if p.Master {
		if p.journal, err = h.checkJournal(p.setup); err != nil {
			return err
		}
	}
	if p.Worker {
		if err := h.checkTiers(p, old); err != nil {
			return err
		}
	}
	if err := h.checkPorts(p.setup, p.running); err != nil {
		return err
	}
	c, err := p.conf(conf.RoleUser)
	if err != nil || p.backup != "" || old == nil && p.journal.Cluster == "" || old != nil && slices.Equal(old.MasterAddresses(), c.MasterAddresses()) {
		return err
	}
	var was []sighting
	if old != nil {
		was = h.look(ctx, p.setup, old.MasterAddresses())
	}
	return checkList(p.journal, was, h.look(ctx, p.setup, c.MasterAddresses()))
}

// checkJournal makes the checks of a master's start.
func (h *localHost) checkJournal(s *setup) (offline.Journal, error) {
	c, err := s.conf(conf.RoleMaster)
	if err != nil {
		return offline.Journal{}, err
	}
	j, err := h.CheckMaster(c)
	if err != nil && !j.Moved { // a running master may have replaced a file meanwhile
		j, err = h.CheckMaster(c)
	}
	switch {
	case j.Moved:
		var hosts []string
		slices.Sort(j.Members)
		for _, addr := range j.Members {
			hosts = append(hosts, hostOf(addr))
		}
		return j, fmt.Errorf("the journal has the masters %s, and this one would become %s: give --masters %s, and the journal port as it was. "+
			"To change a master's name or that port, run goosefs leave there first, on one master at a time",
			strings.Join(j.Members, ", "), ownJournal(c), strings.Join(hosts, ","))
	case err != nil:
		return j, fmt.Errorf("the master would not start: %w", err)
	}
	return j, nil
}

// checkTiers makes the checks of a worker's start, and refuses to leave out a folder with the only copy of a file. old is nil on a new host.
func (h *localHost) checkTiers(p *plan, old *conf.Conf) error {
	c, err := p.conf(conf.RoleWorker)
	if err != nil {
		return err
	}
	var former []string
	if old != nil && p.before.Worker {
		former = cacheFolders(old)
	}
	for _, r := range p.running {
		if r.Role == string(conf.RoleWorker) && !r.managed {
			former = append(former, lockedFolders(r.PID)...)
		}
	}
	abandoned, err := h.CheckWorker(c, former)
	if err != nil {
		return fmt.Errorf("the worker would not start: %w", err)
	}
	if len(abandoned) > 0 {
		return fmt.Errorf("%s has pending or cache-only files, and is in no --tier: keep it, or run goosefs fs flush first", strings.Join(abandoned, ", "))
	}
	return nil
}

func cacheFolders(c *conf.Conf) (folders []string) {
	tiers, _ := c.Tiers() // conf has checked them
	for _, t := range tiers {
		for _, d := range t.Dirs {
			folders = append(folders, filepath.Clean(d.Path))
		}
	}
	return folders
}

// hasBlocks reports whether a worker's folders may hold data.
func hasBlocks(c *conf.Conf) bool {
	holds := func(_ string, e fs.DirEntry, err error) error {
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		if err == nil && !e.IsDir() {
			return fs.ErrExist
		}
		return err
	}
	return slices.ContainsFunc(append(cacheFolders(c), c.String("goosefs.worker.spool.folder")), func(dir string) bool {
		return cmp.Or(filepath.WalkDir(filepath.Join(dir, "blocks"), holds), filepath.WalkDir(filepath.Join(dir, "aside"), holds)) != nil
	})
}

// unused reports whether a journal is missing, or proved to hold nothing of a user's.
func unused(j offline.Journal) bool { return j.Cluster == "" || j.Unused(units.User) }

func hostOf(address string) string {
	host, _, _ := net.SplitHostPort(address)
	return host
}

// sighting is a master that serves clients.
type sighting struct {
	address   string
	authority string // empty if it has no certificate
	cluster   string // empty if it does not tell this host; so is the rest then
	members   int
	names     int64 // in its namespace, besides the root
}

const lookTimeout = 3 * time.Second

// look returns the masters that answer at some addresses.
func (h *localHost) look(ctx context.Context, s *setup, addresses []string) []sighting {
	c, err := s.conf(conf.RoleUser, modeProperty+"="+modeOff)
	if err != nil {
		return nil
	}
	plain := wire.TCP{Hosts: c.HostTable()}
	folder, _ := pki.Open(c.String(folderProperty), nil) // a new host has none
	answers := slices.DeleteFunc(enroll.Survey(ctx, plain, addresses), func(a enroll.Answer) bool {
		return a.Authority == "" && a.State != enroll.Plain && a.Reason != pki.ErrNoAuthority.Error()
	})
	list := make([]sighting, len(answers))
	ctx, cancel := context.WithTimeout(ctx, lookTimeout)
	defer cancel()
	var asking sync.WaitGroup
	for i, a := range answers {
		list[i] = sighting{address: a.Address, authority: a.Authority}
		var network wire.Network = plain
		if a.State != enroll.Plain {
			if folder == nil || a.Authority != "" && !trustsAny(folder.Load(), answers[i:i+1]) {
				continue
			}
			network = wire.NewTLS(plain, folder, wire.Required, nil)
		}
		asking.Go(func() {
			f, err := openCluster(c, network) // a client keeps to the first cluster that it meets
			if err != nil {
				return
			}
			defer f.Close()
			if state, err := f.ClusterOf(ctx, a.Address); err == nil {
				list[i].cluster, list[i].members, list[i].names = state.ID, len(state.Masters), state.Files+max(0, state.Dirs-1)
			}
		})
	}
	asking.Wait()
	return list
}

// checkList refuses a new list of masters that would take the host from its cluster. was and now are who answers for the two lists.
func checkList(j offline.Journal, was, now []sighting) error {
	own := sighting{cluster: j.Cluster}
	for _, m := range was {
		own.cluster, own.authority = cmp.Or(own.cluster, m.cluster), cmp.Or(own.authority, m.authority)
	}
	if j.Cluster == "" && len(was) > 0 && len(now) == 0 {
		return fmt.Errorf("none of the new --masters answers, but this host's master %s does: correct the names and ports, or change the masters first", was[0].address)
	}
	differ := func(a, b string) bool { return a != "" && b != "" && a != b }
	for _, m := range now {
		switch {
		case !differ(m.cluster, own.cluster) && !differ(m.authority, own.authority):
		case len(j.Members) == 1 && (m.members == 1 || unused(j)): // masters that ran alone settle this among themselves
		case len(was) == 0:
			return fmt.Errorf("%s is a master of another cluster than this host's journal: correct --masters, or stop the master and move its journal and metastore away", m.address)
		default:
			return fmt.Errorf("%s is a master of another cluster than this host's: correct --masters, or run goosefs leave first to move the host", m.address)
		}
	}
	return nil
}

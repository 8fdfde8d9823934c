package join

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"goosefs/internal/client"
	"goosefs/internal/conf"
	"goosefs/internal/pki"
	"goosefs/roles/daemon"
	"goosefs/roles/master"
	"goosefs/roles/systemd/units"
)

const forceRemedy = "; goosefs leave --force stops this host all the same"

// settleTime is how long a new leader may take to hear of the masters that run.
const settleTime = 2 * time.Second

func (h *localHost) leave(ctx context.Context, force bool) error {
	release, err := claim()
	if err != nil {
		return err
	}
	defer release()
	r, err := readRecord()
	if err != nil {
		return err
	}
	if r == nil {
		return errors.New("this host has not joined a cluster by goosefs join")
	}
	file, err := readSite()
	if err != nil {
		return err
	}
	c, _, err := file.load(conf.RoleUser, asArguments(file.stored))
	if err != nil {
		return err
	}
	last := false // master of its cluster
	if r.Master && !force {
		began := time.Now()
		last, err = h.checkMasterMayLeave(ctx, c)
		for err != nil && time.Since(began) < settleTime && pause(ctx) == nil {
			last, err = h.checkMasterMayLeave(ctx, c)
		}
		if err != nil {
			return fmt.Errorf("%w%s", err, forceRemedy)
		}
	}
	folders, warn := strings.Join(dataFolders(c, r), ", "), force && (r.Master || r.Worker)
	f, unreachable := openCluster(c, nil)
	if unreachable == nil {
		defer f.Close()
	}
	if force || unreachable != nil && !r.Master && !r.Worker { // a mount without a certificate has never served
		_, err = h.stopMount(r)
	} else if err = unreachable; err == nil {
		warn, err = h.secureData(ctx, f, c, r, last)
	}
	if err != nil {
		return fmt.Errorf("%w%s", err, forceRemedy)
	}
	if r.Mount != "" {
		if err := h.removeMount(r); err != nil {
			return err
		}
	}
	if r.Worker {
		if err := h.removeUnit(units.Worker); err != nil {
			return err
		}
	}
	if warn && unreachable != nil {
		h.say("warning: cannot tell whether changes are pending, so keep %s: %v", folders, unreachable)
	} else if warn {
		h.sayUnstored(ctx, f, folders)
	}
	if r.Master {
		if err := h.removeMaster(ctx, c, !force && !last); err != nil {
			return err
		}
	}
	if !force && !last {
		err = removeCertificate(c.String(folderProperty))
	}
	if rest := file.with(nil); len(rest) > 0 {
		err = errors.Join(err, putSite(rest))
	} else {
		err = errors.Join(err, remove(sitePath))
	}
	if err = errors.Join(err, remove(tokenPath), remove(recordPath)); err == nil {
		h.say("This host has left. Its data stays in %s.", folders)
	}
	return err
}

// secureData ends the mount, and returns when the sources or other hosts have all that this host has. If it fails, the host serves as before.
// final says that no master or no worker stays.
func (h *localHost) secureData(ctx context.Context, f *client.FS, c *conf.Conf, r *record, lastMaster bool) (final bool, err error) {
	if err := checkMountMayEnd(ctx, f, r.Mount); err != nil {
		return false, err
	}
	worker := 0
	if r.Worker {
		if worker, err = servingWorker(); err != nil {
			return false, err
		}
	}
	if final = lastMaster; worker != 0 && !final {
		workers, err := f.Workers(ctx)
		if err != nil {
			return false, fmt.Errorf("the worker cannot hand over: %w", err)
		}
		final = !anotherWorkerStays(workers, func(w client.Worker) bool { return h.isOwnWorker(c, w) })
	}
	resumeMount := func() error { return nil }
	stopMount := func() (err error) {
		resumeMount, err = h.stopMount(r)
		return err
	}
	handOver := func() error {
		if worker == 0 {
			return nil
		}
		return h.handOver(ctx, c)
	}
	cacheOnly := func() error {
		if worker == 0 {
			return nil
		}
		return checkCacheOnly(ctx, f)
	}
	drain := func() error { return h.drain(ctx, f) }
	// What is likely to refuse comes before the end of the mount, so that programs keep their open files.
	steps := []func() error{handOver, stopMount} // the mount writes to other workers meanwhile
	if final {
		steps = []func() error{cacheOnly, drain, stopMount, cacheOnly, drain, handOver}
	}
	if lastMaster {
		steps = append(steps, func() error { return h.drainAll(ctx, f) })
	}
	for _, step := range steps {
		if err := step(); err != nil {
			if worker != 0 {
				syscall.Kill(worker, syscall.SIGUSR1) // it stays, if it has begun to leave
			}
			return final, errors.Join(resumeMount(), err)
		}
	}
	return final, nil
}

func dataFolders(c *conf.Conf, r *record) []string {
	folders := []string{c.String(workProperty)}
	for _, role := range r.roles() {
		list, _ := units.Folders(c, role) // conf has checked the tiers
		for _, f := range list {
			if !units.Below(f.Path, folders...) {
				folders = append(folders, f.Path)
			}
		}
	}
	return folders
}

// checkMajority refuses the removal of a master that the others cannot go on without.
func checkMajority(members []client.Master, own string) error {
	voters, answering := 0, 0
	var silent []string
	for _, m := range members {
		if m.JournalAddress == own || m.Learner {
			continue
		}
		if voters++; m.Available {
			answering++
		} else {
			silent = append(silent, m.JournalAddress)
		}
	}
	if answering <= voters/2 {
		return fmt.Errorf("the other masters would have no majority, since only %d of %d answer: bring back or replace %s first", answering, voters, strings.Join(silent, ", "))
	}
	return nil
}

// checkMasterMayLeave reports whether this is the only master, which may leave only as the last host.
func (h *localHost) checkMasterMayLeave(ctx context.Context, c *conf.Conf) (last bool, err error) {
	f, err := openCluster(c, nil)
	if err != nil {
		return false, err
	}
	defer f.Close()
	state, err := leaderView(ctx, f)
	if err != nil {
		return false, fmt.Errorf("no master leads, so the cluster may need this one for its majority: %w", err)
	}
	if len(state.Masters) != 1 || state.Masters[0].JournalAddress != ownJournal(c) {
		return false, checkMajority(state.Masters, ownJournal(c))
	}
	workers, err := f.Workers(ctx)
	if i := slices.IndexFunc(workers, func(w client.Worker) bool { return w.Live && !h.isOwnWorker(c, w) }); i >= 0 {
		return true, fmt.Errorf("this is the only master, and the worker on %s still needs it: let the other hosts leave first", workers[i].Host)
	}
	return true, err
}

func (h *localHost) isOwnWorker(c *conf.Conf, w client.Worker) bool {
	return w.Port == c.Int("goosefs.worker.rpc.port") && (w.Host == c.String("goosefs.worker.hostname") || slices.ContainsFunc(daemon.LookupHost(w.Host), daemon.IsOwnAddress))
}

// servingWorker returns the process of this host's worker; 0 if an interrupted run has removed its unit.
func servingWorker() (pid int, err error) {
	unit, err := show(units.Worker)
	if _, missing := os.Stat(filepath.Join(unitDir, units.Worker)); err != nil || missing != nil {
		return 0, err
	}
	if !unit.ready() {
		return 0, errors.New("the worker is not serving, so it cannot hand over what only it may have: start it with goosefs join")
	}
	return unit.pid, nil
}

// handOver returns when others have all that only this host's worker had. If it fails, the worker stays in the cluster.
func (h *localHost) handOver(ctx context.Context, c *conf.Conf) (err error) {
	pid, err := servingWorker()
	if pid == 0 {
		return err
	}
	f, err := openCluster(c, nil)
	if err != nil {
		return err
	}
	defer f.Close()
	if err := syscall.Kill(pid, syscall.SIGUSR2); err != nil {
		return err
	}
	defer func() {
		if err != nil {
			syscall.Kill(pid, syscall.SIGUSR1)
		}
	}()
	var before client.Worker
	for moved := time.Now(); time.Since(moved) < h.wait; {
		workers, err := f.Workers(ctx)
		if err != nil {
			return fmt.Errorf("the worker cannot hand over: %w", err)
		}
		if i := slices.IndexFunc(workers, func(w client.Worker) bool { return w.Live && h.isOwnWorker(c, w) }); i >= 0 {
			w := workers[i]
			if w.Left {
				return nil
			}
			if w.OnlyHere != before.OnlyHere {
				moved = time.Now()
				h.say("The worker has %d blocks that nobody else has. It waits until another worker takes them, or they are stored: %s", w.OnlyHere, w.Stuck)
			}
			before = w
		}
		if err := pause(ctx); err != nil {
			return err
		}
	}
	return fmt.Errorf("the worker has handed over nothing for %s: see goosefs fsadmin report ufs, and goosefs fs persist", h.wait)
}

// removeMaster removes the master's unit. With deregister it first takes the master out of the quorum.
func (h *localHost) removeMaster(ctx context.Context, c *conf.Conf, deregister bool) error {
	if !deregister {
		return h.removeUnit(units.Master)
	}
	f, err := openCluster(c, nil)
	if err != nil {
		return err
	}
	defer f.Close()
	own := ownJournal(c)
	for tries := 0; ; tries++ {
		state, err := leaderView(ctx, f)
		switch i := slices.IndexFunc(state.Masters, func(m client.Master) bool { return m.JournalAddress == own }); {
		case err != nil:
		case i < 0:
			h.say("%s is no longer a master. Those that remain: %d.", own, len(state.Masters))
			if err := h.removeUnit(units.Master); err != nil {
				return err
			}
			return master.SetAside(c.String(journalProperty), state.ID) // so that it can join again
		case state.Masters[i].Leader:
			_, err = f.Elect(ctx, "")
		default:
			err = f.RemoveMaster(ctx, own)
		}
		if tries == changeTries || pause(ctx) != nil {
			return errors.Join(errors.New("the master is still in the quorum: run goosefs leave again"), err)
		}
	}
}

// removeCertificate removes all by which the host could act in the cluster. The key for secrets stays, since its journal and backups need it.
func removeCertificate(dir string) (err error) {
	if filepath.Base(dir) != "tls" || units.Protected(dir) { // somebody else fills it
		return nil
	}
	for _, name := range []string{pki.MastersFile, pki.TokenKeyFile, pki.AuthorityKeyFile, pki.KeyFile, pki.CertificateFile, pki.AuthorityFile, pki.RevokedFile, pki.StatementFile} {
		err = errors.Join(err, remove(filepath.Join(dir, name)))
	}
	return err
}

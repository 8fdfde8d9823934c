package join

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"goosefs/internal/client"
	"goosefs/internal/conf"
	"goosefs/internal/pki"
	"goosefs/internal/wire"
	"goosefs/internal/wire/enroll"
	"goosefs/roles/master"
	"goosefs/roles/systemd/units"
)

// A join with a wrong token or list may have left certificates that do not fit the corrected command.

// mismatch is how a host's certificates differ from its token and masters.
type mismatch struct {
	listed, foreign, trusted int  // masters in the list; of the others, those that show another authority, and this host's
	master                   bool // this host is one of them
	otherToken               bool // this master admits a cluster token, and was given another
	confirmed                bool // another master knows the given token, and has no other authority
	members                  int  // in this host's journal
	unused                   bool // that journal is missing, or holds nothing of a user's
	cached                   bool // this host's worker has data
}

type remedy int

const (
	refuse      remedy = iota
	adoptToken         // the cluster stays, and admits the given token from now on
	enrollAgain        // the certificates are set aside, and the listed masters issue new ones
)

// remedy decides what join does. A complete cluster of several masters has agreed on its token, so there another one is the mistake.
func (m mismatch) remedy() remedy {
	switch {
	case m.trusted == 0 && (m.foreign > m.listed/2 || m.master && m.foreign > 0 && m.foreign == m.listed-1) && m.members <= 1 && m.unused && !m.cached:
		return enrollAgain
	case m.otherToken && m.foreign == 0 && (m.confirmed || m.unused && (m.members < m.listed || m.listed == 1)):
		return adoptToken
	}
	return refuse
}

// findMismatch compares a host's certificates with a token, and with the answers of the other masters.
func (s *setup) findMismatch(ctx context.Context, c *conf.Conf, has *pki.Credentials, token pki.Token, others enroll.Answers) mismatch {
	m := mismatch{
		listed: len(c.MasterAddresses()), master: s.Master, members: len(s.journal.Members), unused: unused(s.journal), cached: s.cached(),
		otherToken: s.Master && token.IsCluster() && has.Authority != nil && has.HasClusterToken() && has.Contradicts(token),
	}
	for i, a := range others {
		if trustsAny(has, others[i:i+1]) {
			m.trusted++
		} else if a.Authority != "" {
			m.foreign++
		}
	}
	if m.otherToken {
		answers := askJournals(ctx, c, token, pki.Master)
		m.confirmed = slices.ContainsFunc(answers, func(a enroll.Answer) bool {
			return a.State == enroll.Waiting || (a.State == enroll.Granted || a.State == enroll.Untimely) && trustsAny(has, enroll.Answers{a})
		})
	}
	return m
}

// cached reports whether the host's worker may have data.
func (s *setup) cached() bool {
	c, err := s.conf(conf.RoleWorker)
	return s.Worker && (err != nil || hasBlocks(c))
}

// askJournals shows a token to the other masters at their journal ports, which also answer while they wait. It keeps no certificate.
func askJournals(ctx context.Context, c *conf.Conf, token pki.Token, role pki.Role) enroll.Answers {
	name, _ := os.Hostname()
	if role == pki.Master {
		name = c.String(masterProperty)
	}
	_, answers, _ := enroll.Host{Network: wire.TCP{Hosts: c.HostTable()}, Masters: otherJournals(c), Token: token, Name: name, Role: role}.Ask(ctx)
	return answers
}

// planMending makes the files that replace a master's own after a wrong clock or token. has may be nil.
func (sec *security) planMending(has *pki.Credentials, token pki.Token) (err error) {
	if sec.mended, err = reissue(has, time.Now()); err != nil || sec.remedy != adoptToken {
		return err
	}
	files, err := token.Found(has.Name.User, time.Now()) // only for the token's key
	if sec.mended == nil {
		sec.mended = pki.Files{}
	}
	sec.mended[pki.TokenKeyFile] = files[pki.TokenKeyFile]
	return err
}

// isOurs reports whether goosefs fills a folder of certificates, and not somebody else.
func isOurs(folder string) bool { return filepath.Base(folder) == "tls" && !units.Protected(folder) }

// allCertificates are the files of a folder. That of the authority is last, so a folder that has lost only some still belongs to its cluster.
func allCertificates() []string {
	return []string{pki.MastersFile, pki.CertificateFile, pki.KeyFile, pki.TokenKeyFile, pki.AuthorityKeyFile, pki.SecretsKeyFile, pki.RevokedFile, pki.StatementFile, pki.AuthorityFile}
}

// moveAside moves files of a folder into a new one inside it, and returns that. With keep they also stay where they are.
func moveAside(folder string, names []string, keep bool) (string, error) {
	to, err := os.MkdirTemp(folder, "aside-"+time.Now().UTC().Format("20060102T150405Z-"))
	if err != nil {
		return "", err
	}
	move := os.Rename
	if keep {
		move = os.Link
	}
	for _, name := range names {
		if err := move(filepath.Join(folder, name), filepath.Join(to, name)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return "", err
		}
	}
	return to, nil
}

// mend sets aside what the plan has found not to fit.
func (h *localHost) mend(p plan) error {
	sec := p.security
	if p.Master && (sec.remedy == enrollAgain || p.backup != "") {
		if err := h.emptyMaster(p); err != nil {
			return err
		}
	}
	switch sec.remedy {
	case enrollAgain:
		to, err := moveAside(sec.folder, allCertificates(), false)
		if err != nil {
			return err
		}
		h.say("This host had the certificates of another cluster, and no data of it. They are now in %s.", to)
	case adoptToken:
		to, err := moveAside(sec.folder, []string{pki.TokenKeyFile}, true)
		if err != nil {
			return err
		}
		h.say("This master now admits the given token. The key of the earlier one is in %s.", to)
	}
	return nil
}

// emptyMaster stops the master, and has it start without its unused journal.
func (h *localHost) emptyMaster(p plan) error {
	was, err := show(units.Master)
	if err == nil && (was.pid != 0 || was.active == "activating") {
		err = systemctl("stop", "--", units.Master)
	}
	if err != nil {
		return err
	}
	j, err := h.checkJournal(p.setup)
	if err == nil && !unused(j) {
		err = errors.New("the cluster has taken data since the command began, so its journal stays")
	}
	if err != nil && was.pid != 0 {
		return errors.Join(err, systemctl("start", "--no-block", "--", units.Master))
	}
	if err != nil || j.Cluster == "" {
		return err
	}
	h.say("The master's journal holds no data, and is set aside.")
	return master.SetAside(p.services[0].conf.String(journalProperty), j.Cluster)
}

// ownJournal is the address at which other masters reach this host's.
func ownJournal(c *conf.Conf) string {
	for _, addr := range c.JournalAddresses() {
		if host, _, _ := net.SplitHostPort(addr); host == c.String(masterProperty) {
			return addr
		}
	}
	return ""
}

// otherJournals are the journal addresses of all masters but this host's.
func otherJournals(c *conf.Conf) []string {
	return slices.DeleteFunc(slices.Clone(c.JournalAddresses()), func(addr string) bool { return addr == ownJournal(c) })
}

// leaderView returns the cluster as its leader sees it. Only the leader knows which masters answer.
func leaderView(ctx context.Context, f *client.FS) (client.Cluster, error) {
	leader, err := f.Leader(ctx)
	if err != nil {
		return client.Cluster{}, err
	}
	return f.ClusterOf(ctx, leader)
}

// replaced returns the member that a new master is meant to replace: the only one that is not in its list, unless that list is longer than the quorum.
func replaced(members []client.Master, listed []string) (client.Master, bool) {
	omitted := slices.DeleteFunc(slices.Clone(members), func(m client.Master) bool { return slices.Contains(listed, m.JournalAddress) })
	if len(omitted) > 1 { // the list may be older than another replacement
		omitted = slices.DeleteFunc(omitted, func(m client.Master) bool { return m.Available })
	}
	if len(omitted) != 1 || len(listed) > len(members) {
		return client.Master{}, false
	}
	return omitted[0], true
}

// enterQuorum has the leader take this host's master in, if there is a leader and the master is no member. It fails only if trying again cannot help.
func (h *localHost) enterQuorum(ctx context.Context, c *conf.Conf) error {
	f, err := openCluster(c, nil)
	if err != nil { // it has no certificate yet
		return nil
	}
	defer f.Close()
	own := ownJournal(c)
	state, err := f.Cluster(ctx)
	if err == nil && state.Leader != "" {
		state, err = f.ClusterOf(ctx, state.Leader)
	}
	if err != nil || state.Leader == "" || slices.ContainsFunc(state.Masters, func(m client.Master) bool { return m.JournalAddress == own }) {
		return nil
	}
	switch old, found := replaced(state.Masters, c.JournalAddresses()); {
	case !found:
	case old.Available:
		if _, err := f.ClusterOf(ctx, old.Address); err != nil { // the leader has yet to notice
			return nil
		}
		h.say("The master %s is not in the list, but it runs, so it stays: run goosefs leave there.", old.JournalAddress)
	case f.RemoveMaster(ctx, old.JournalAddress) != nil:
		return nil
	default:
		h.say("Removed the master %s, which does not answer and is not in the list.", old.JournalAddress)
	}
	switch err := f.AddMaster(ctx, own); {
	case errors.Is(err, syscall.EPERM):
		return fmt.Errorf("the master cannot join: %w", err)
	case err == nil:
		h.say("Added %s to the masters.", own)
	}
	return nil
}

// awaitVote returns when this host's master has the journal. Until then the cluster cannot spare another master.
func (h *localHost) awaitVote(ctx context.Context, c *conf.Conf) error {
	f, err := openCluster(c, nil)
	if err != nil {
		return err
	}
	defer f.Close()
	for began := time.Now(); ; {
		state, err := leaderView(ctx, f)
		i := slices.IndexFunc(state.Masters, func(m client.Master) bool { return m.JournalAddress == ownJournal(c) })
		switch {
		case err == nil && i < 0 && len(state.Masters) == 1 && hostOf(state.Leader) == c.String(masterProperty): // it has yet to record its new address
			return nil
		case err == nil && i < 0:
			return errors.New("this master has been removed from the cluster: run goosefs leave, and join again")
		case err == nil && !state.Masters[i].Learner:
			return nil
		case time.Since(began) > h.wait:
			return errors.Join(fmt.Errorf("the master has no vote after %s, and keeps trying: see goosefs fsadmin doctor masters", h.wait), err)
		}
		if err := pause(ctx); err != nil {
			return err
		}
	}
}

// changeTries is how often a change of the quorum is tried while the leader is busy with another, or hands over.
const changeTries = 50

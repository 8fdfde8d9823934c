package join

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"time"

	"goosefs/internal/conf"
	"goosefs/internal/pki"
	"goosefs/internal/secrets"
	"goosefs/roles/master/offline"
	"goosefs/roles/systemd/units"
)

const (
	restoreProperty = "goosefs.master.journal.init.from.backup"
	noKey           = "none" // as --secrets-key
)

// restoration is what a host takes from a backup, besides the namespace.
type restoration struct {
	key       []byte    // the key for secrets, if it belongs in the folder of certificates
	authority pki.Files // nil if the backup has none
}

// openBackup checks a backup, and opens its authority. keyFlag is --secrets-key.
func openBackup(c *conf.Conf, file, keyFlag string) (r restoration, err error) {
	sealed, err := offline.CheckBackup(file)
	if err != nil || keyFlag == noKey {
		return r, err
	}
	usual := filepath.Join(c.String(folderProperty), pki.SecretsKeyFile)
	configured := cmp.Or(c.String(keyProperty), usual)
	if keyFlag != "" && configured != usual {
		return r, fmt.Errorf("%s names the key for secrets: put it there, and leave out --secrets-key", keyProperty)
	}
	path := cmp.Or(keyFlag, configured)
	text, err := os.ReadFile(path)
	switch {
	case errors.Is(err, fs.ErrNotExist) && sealed == "" && path == usual:
		return r, nil
	case errors.Is(err, fs.ErrNotExist):
		return r, fmt.Errorf("the key for secrets is missing (%s): give the lost masters' %s as --secrets-key FILE. "+
			"If it is lost too, --secrets-key none restores without the certificate authority and the credentials of sources", path, pki.SecretsKeyFile)
	case err != nil:
		return r, fmt.Errorf("the key for secrets: %w", err)
	}
	keys, err := secrets.ParseKeys(text)
	if err == nil && sealed != "" {
		r.authority, err = sealed.Open(keys)
	}
	if err != nil {
		return r, fmt.Errorf("the key for secrets in %s: %w; give the lost masters' %s as --secrets-key FILE", path, err, pki.SecretsKeyFile)
	}
	if configured == usual {
		r.key = text
	}
	return r, nil
}

// planRestore refuses a restore that would lose data or have no effect.
func (h *localHost) planRestore(ctx context.Context, s *setup, keyFlag string) (r restoration, err error) {
	if !s.Master {
		return r, errors.New("--restore is for masters, and this host is not in --masters. The other hosts need no step")
	}
	c, err := s.conf(conf.RoleMaster)
	if err != nil {
		return r, err
	}
	_, missing := os.Stat(offline.StagedBackup(c.String(journalProperty)))
	switch {
	case !unused(s.journal):
		return r, fmt.Errorf("%s is a journal with data, so nothing is restored: leave out the backup to keep it, or stop the master and move "+
			"that folder and %s away", c.String(journalProperty), c.String(metastoreProperty))
	case s.journal.Stranded && missing != nil:
		return r, fmt.Errorf("%s holds a namespace, though its journal is missing: move that folder away first", c.String(metastoreProperty))
	}
	if r, err = openBackup(c, s.backup, keyFlag); err != nil {
		return r, err
	}
	authority := ""
	if r.authority != nil {
		shared, err := r.authority.Parse()
		if err != nil || shared.Authority == nil {
			return r, fmt.Errorf("the certificate authority in the backup: %w", cmp.Or(err, pki.ErrNoAuthority))
		}
		authority = pki.Hash(shared.Authority.Certificate)
	}
	return r, checkServing(h.look(ctx, s, s.otherMasters(c)), s.journal.Cluster, authority, isFirst(c), missing == nil)
}

// isFirst reports whether this host's master is the one that creates a cluster.
func isFirst(c *conf.Conf) bool { return ownJournal(c) == slices.Min(c.JournalAddresses()) }

// checkServing refuses a restore while other masters serve a cluster that it would not replace. cluster is that of this host's unused journal,
// authority that of the backup, and begun says that an earlier command has staged a backup.
func checkServing(others []sighting, cluster, authority string, first, begun bool) error {
	for _, m := range others {
		apart := authority != "" && m.authority != authority // the restored masters cannot reach it
		switch {
		case m.cluster != "" && m.cluster == cluster && m.names > 0:
		case apart && (cluster != "" || begun): // it is of the empty cluster that this host leaves
			continue
		case !apart && !first && (cluster == "" || m.cluster != cluster): // the restored cluster, which this master joins
			continue
		}
		return fmt.Errorf("the master %s serves a cluster, so the backup would not be read. To replace one master, leave out the backup. "+
			"To restore, first run systemctl stop %s on all masters", m.address, units.Master)
	}
	return nil
}

// certify issues this master's certificate with the backup's authority. has and token are the host's, and may be nil.
func (r restoration) certify(s *setup, sec *security, name string, has *pki.Credentials, token *pki.Token) error {
	shared, err := r.authority.Parse()
	if err != nil {
		return err
	}
	switch {
	case token != nil && shared.Contradicts(*token):
		return errors.New("the token is of another cluster than the backup: give that cluster's token, or none")
	case has == nil:
	case has.Trusts(shared):
		shared.Revoked = shared.Revoked.With(has.Revoked)
	case s.cached() || !isOurs(sec.folder):
		return fmt.Errorf("%s has the certificates of another cluster than the backup: check the backup, or move the folder away", sec.folder)
	default:
		sec.remedy = enrollAgain
	}
	if sec.granted, err = shared.NewFiles(pki.Name{Role: pki.Master, User: name}, time.Now(), pki.Life); err != nil {
		return err
	}
	maps.Copy(sec.granted, r.authority)
	if sec.granted[pki.RevokedFile] = shared.Revoked.Encode(); has != nil && sec.remedy != enrollAgain {
		delete(sec.granted, pki.StatementFile) // the host's own may be newer
	}
	sec.encrypts, sec.certified = true, true
	return nil
}

// stage leaves a copy of the backup for the master, which reads it at most once.
func stage(file, journal string, owner units.Owner) error {
	from, err := os.Open(file)
	if err != nil {
		return err
	}
	defer from.Close()
	if os.Mkdir(journal, 0o700) == nil {
		if err := os.Lchown(journal, owner.UID, owner.GID); err != nil {
			return err
		}
	}
	return replace(offline.StagedBackup(journal), from, 0o600, owner)
}

// restore prepares the master's folders. Without a backup it sees to one that an earlier command has staged.
func (h *localHost) restore(p plan, owner units.Owner) error {
	if !p.Master {
		return nil
	}
	c := p.services[0].conf
	journal := c.String(journalProperty)
	if p.backup == "" {
		if _, err := os.Stat(offline.StagedBackup(journal)); err != nil {
			return nil
		} else if p.before == nil { // the host has left since
			return remove(offline.StagedBackup(journal))
		}
		h.say("The restore of an earlier command goes on. To give it up, run goosefs leave --force.")
		return nil
	}
	if err := stage(p.backup, journal, owner); err != nil {
		return fmt.Errorf("copy the backup: %w", err)
	}
	if isFirst(c) {
		h.say("Restoring the cluster from %s.", p.backup)
	} else {
		h.say("This master gets the namespace from %s, the first master, which needs the same --restore.", hostOf(slices.Min(c.JournalAddresses())))
	}
	if sec := p.security; sec.encrypts && !sec.certified {
		h.say("No certificate authority comes from this backup, so the cluster gets a new one. On each surviving host, move %s away and join again.", sec.folder)
	}
	return nil
}

// installKey stores the key for secrets that was given with a backup, and keeps other keys that are there.
func (r restoration) installKey(folder string) error {
	if r.key == nil {
		return nil
	}
	old, _ := os.ReadFile(filepath.Join(folder, pki.SecretsKeyFile))
	had, err := secrets.ParseKeys(old)
	given, _ := secrets.ParseKeys(r.key) // openBackup has checked it
	if err == nil && len(given.And(had).IDs()) > len(given.IDs()) {
		r.key = slices.Concat(r.key, []byte("\n"), old)
	}
	return pki.Files{pki.SecretsKeyFile: r.key}.Write(folder)
}

package join

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"goosefs/internal/conf"
	"goosefs/internal/pki"
	"goosefs/internal/wire"
	"goosefs/internal/wire/enroll"
)

// The modes of TLS.
const (
	modeOff      = "OFF"
	modeOptional = "OPTIONAL"
	modeRequired = "REQUIRED"
)

// situation is what the mode of a host depends on.
type situation struct {
	master  bool
	token   bool             // it was given one
	current string           // the mode with which its processes run or are configured; empty: they do not, and it is not set
	has     *pki.Credentials // nil: it has no certificate
}

// encrypts reports whether a host gets the mode REQUIRED. All do but the masters of a cluster without a token, which certify each other.
func (s situation) encrypts() bool {
	switch {
	case s.token, s.current == modeRequired, s.current == modeOptional:
		return true
	case s.has == nil:
		return false
	}
	return !s.master || s.has.KnowsClusterToken() || s.current == "" && len(s.has.Masters) == 0
}

// security is how a host comes by TLS.
type security struct {
	encrypts  bool // see [situation.encrypts]
	folder    string
	role      pki.Role
	token     []byte    // the contents of its file; nil: none was given
	granted   pki.Files // by a master, and not installed yet
	certified bool      // the host has a certificate, or was granted one
	sealed    bool      // its master has the cluster's key for secrets, or will get it
	remedy    remedy    // for certificates that do not fit
	mended    pki.Files // that replace some of the host's own
	adopted   pki.Files // with which its master admits the first cluster token that it is given
	waited    bool      // its processes may be waiting for a certificate that is valid
}

func (r record) certificateRole() pki.Role {
	switch {
	case r.Master:
		return pki.Master
	case r.Worker:
		return pki.Worker
	}
	return pki.Client
}

// secure asks the masters for what the host needs, and changes nothing on it. A dry run asks for no certificate.
func (h *localHost) secure(ctx context.Context, s *setup, current string, restored restoration, dry bool) (*security, error) {
	c, err := s.conf(s.roles()[0])
	if err != nil {
		return nil, err
	}
	sec := &security{folder: c.String(folderProperty), role: s.certificateRole()}
	has, err := enroll.Installed(sec.folder)
	if err != nil {
		return nil, err
	}
	file := s.tokenFile
	if _, err := os.Stat(tokenPath); err == nil && os.Geteuid() == 0 && !enroll.Suffices(has, sec.role) && restored.authority == nil {
		file = cmp.Or(file, tokenPath)
	}
	var token pki.Token
	if file != "" {
		if token, sec.token, err = enroll.ReadTokenFile(file); err != nil {
			return nil, err
		}
		sec.role = enroll.RoleWith(token, sec.role)
	}
	if sec.waited = !enroll.Suffices(has, sec.role); restored.authority != nil {
		given := &token
		if file == "" {
			given = nil
		}
		return sec, restored.certify(s, sec, c.String(masterProperty), has, given)
	}
	network, masters := wire.TCP{Hosts: c.HostTable()}, c.MasterAddresses()
	answers := enroll.Survey(ctx, network, masters)
	others := slices.DeleteFunc(slices.Clone(answers), func(a enroll.Answer) bool { return !slices.Contains(s.otherMasters(c), a.Address) })
	secured := showAuthority(answers)
	sec.encrypts = situation{master: s.Master, token: file != "", current: current, has: has}.encrypts()
	switch {
	case has == nil && file == "" && (sec.encrypts || s.needsToken(ctx, c)):
		return nil, errNoToken
	case !sec.encrypts:
		return sec, nil
	case others.Count(enroll.Plain) > 0 && (has == nil || current != modeRequired && s.typedMode != modeOptional):
		return nil, fmt.Errorf("some masters have no certificate, so this host could not reach them (%s). If they run 0.7, give the cluster its token with that release, "+
			"or after the upgrade: see docs/operate/upgrade.md", others)
	}
	if err := h.compareClocks(ctx, s, c, has); err != nil {
		return nil, err
	}
	if has != nil && file != "" && isOurs(sec.folder) && (has.Contradicts(token) || showAuthority(others) && !trustsAny(has, others)) {
		sec.remedy = s.findMismatch(ctx, c, has, token, others).remedy()
	}
	switch {
	case sec.remedy == enrollAgain:
		has, masters = nil, s.otherMasters(c)
	case sec.remedy == adoptToken, has == nil:
	case file != "" && token.IsCluster() && has.Contradicts(token) && (!secured || trustsAny(has, answers)):
		return nil, fmt.Errorf("this is not the token of the cluster that this master belongs to (%s): give that one, or leave out --token-file", sec.folder)
	case file != "" && has.Contradicts(token) || secured && !trustsAny(has, answers):
		return nil, enroll.OtherCluster(sec.folder)
	}
	if err := sec.planMending(has, token); err != nil {
		return nil, err
	}
	if file != "" && has != nil && has.Adopt(token) != nil {
		if otherToken(askJournals(ctx, c, token, pki.Master)) {
			return nil, errors.New("another master of this cluster has another token: give that one")
		}
		sec.adopted = has.Adopt(token)
	}
	if sec.certified = enroll.Suffices(has, sec.role); sec.mended[pki.CertificateFile] != nil {
		h.say("This master's certificate is not valid at this time, so it gets a new one.")
		sec.waited = true
	} else if sec.certified {
		sec.certified = h.accepted(ctx, s, sec.folder, answers)
	}
	files, _ := pki.Read(sec.folder) // Installed has read it
	sec.sealed = files[pki.SecretsKeyFile] != nil
	switch {
	case sec.certified, dry && file == "":
		return sec, nil
	case file == "":
		return nil, fmt.Errorf("%s has no valid certificate for a %s: give a token as --token-file", sec.folder, sec.role)
	}
	if err := enroll.CheckRole(token, sec.role); err != nil {
		return nil, err
	}
	if sec.sealed = token.IsCluster(); dry {
		return sec, nil
	}
	name, _ := os.Hostname()
	if name = cmp.Or(c.String("goosefs.worker.hostname"), name); s.Master {
		name = c.String(masterProperty)
	}
	asker := enroll.Host{Network: network, Masters: masters, Token: token, Name: name, Role: sec.role}
	if sec.granted, answers, err = asker.Ask(ctx); err != nil {
		return nil, err
	}
	switch {
	case sec.granted != nil:
		sec.certified, sec.sealed = true, sec.granted[pki.SecretsKeyFile] != nil
	case answers.Count(enroll.Refused) > 0:
		return nil, fmt.Errorf("the token is refused: %s", answers)
	case answers.Count(enroll.Untimely) > 0:
		return nil, fmt.Errorf("the clocks differ, so a new certificate is not valid here: %s", answers)
	case sec.remedy == enrollAgain:
		return nil, fmt.Errorf("no master issues a certificate, so this host keeps those that it has: %s", answers)
	case s.Master && !token.IsCluster():
		return nil, fmt.Errorf("no master answers, so this token cannot be used: %s", answers)
	}
	return sec, nil
}

var errNoToken = errors.New("this host has no certificate of the cluster: give its token as --token-file. " +
	"On a master, goosefs token --valid 1h prints one, and goosefs tls token master one for a master. If the cluster runs 0.7, see docs/operate/upgrade.md")

// needsToken reports whether a host without a certificate would be refused. One that only mounts may be in a named network, and says so by the mode OFF.
func (s *setup) needsToken(ctx context.Context, c *conf.Conf) bool {
	if !s.Master {
		return s.Worker || s.typedMode != modeOff
	}
	return enroll.RequireToken(ctx, wire.TCP{Hosts: c.HostTable()}, otherJournals(c))
}

// otherToken reports whether a master has refused a cluster token because it has another one.
func otherToken(answers enroll.Answers) bool {
	return slices.ContainsFunc(answers, func(a enroll.Answer) bool { return a.State == enroll.Refused && a.Reason == pki.ErrWrongToken.Error() })
}

func showAuthority(answers enroll.Answers) bool {
	return slices.ContainsFunc(answers, func(a enroll.Answer) bool { return a.Authority != "" })
}

func trustsAny(has *pki.Credentials, answers enroll.Answers) bool {
	return slices.ContainsFunc(answers, func(a enroll.Answer) bool {
		return a.Authority != "" && !has.Contradicts(pki.Token{Authority: a.Authority})
	})
}

// accepted reports whether the masters that answer take the certificate in a folder.
func (h *localHost) accepted(ctx context.Context, s *setup, dir string, answers enroll.Answers) bool {
	folder, err := pki.Open(dir, nil)
	c, bad := s.conf(conf.RoleUser, modeProperty+"="+modeOff)
	if err != nil || bad != nil {
		return false
	}
	f, err := openCluster(c, wire.NewTLS(wire.TCP{Hosts: c.HostTable()}, folder, wire.Required, nil))
	if err != nil {
		return false
	}
	defer f.Close()
	return !slices.ContainsFunc(answers, func(a enroll.Answer) bool {
		if a.Authority == "" {
			return false
		}
		_, err := f.Process(ctx, a.Address)
		return wire.CertificateRefused(err)
	})
}

// configure adds the properties that follow from a host's security.
func (s *setup) configure(sec *security) {
	if sec.encrypts && s.typedMode == "" {
		s.properties[modeProperty] = modeRequired
	}
	own := byName(s.site.pairs)
	maps.Copy(own, s.properties)
	if s.Master && sec.sealed && own[keyProperty] == "" {
		s.properties[keyProperty] = filepath.Join(sec.folder, pki.SecretsKeyFile)
	}
}

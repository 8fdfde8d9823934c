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
	"strings"

	"goosefs/client"
	"goosefs/conf"
	"goosefs/internal/pki"
	"goosefs/roles/internal/enroll"
	"goosefs/wire"
)

// The modes of TLS.
const (
	modeOff      = "OFF"
	modeOptional = "OPTIONAL"
	modeRequired = "REQUIRED"
)

// situation is what the mode of a host depends on.
type situation struct {
	credential bool     // the host has a token or a certificate
	current    string   // the mode with which its processes run or are configured; empty: it is new
	plain      bool     // a master answers without TLS. Anybody can fake that
	optional   bool     // a verified master has the mode OPTIONAL
	lacking    []string // the masters and workers that are not known to have TLS
}

// mode decides the mode of TLS. A running cluster without TLS moves in two passes over its hosts: the first gives each a certificate and the mode
// OPTIONAL, and the second requires TLS. Only a host that has run without TLS believes a plain answer, so a false master cannot lower the mode.
func (s situation) mode() string {
	switch {
	case !s.credential:
		return modeOff
	case s.current == modeRequired:
		return modeRequired
	case s.current == modeOptional && len(s.lacking) > 0:
		return modeOptional
	case s.current != modeOptional && (s.optional || s.current == modeOff && s.plain):
		return modeOptional
	}
	return modeRequired
}

// security is how a host comes by TLS.
type security struct {
	situation
	folder    string
	role      pki.Role
	token     []byte    // the contents of its file; nil: none was given
	granted   pki.Files // by a master, and not installed yet
	certified bool      // the host has a certificate, or was granted one
	sealed    bool      // its master has the cluster's key for secrets, or will get it
	remedy    remedy    // for certificates that do not fit
	mended    pki.Files // that replace some of the host's own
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
func (h *host) secure(ctx context.Context, s *setup, current string, restored restoration, dry bool) (*security, error) {
	c, err := s.conf(s.roles()[0])
	if err != nil {
		return nil, err
	}
	sec := &security{situation: situation{current: current}, folder: c.String(folderProperty), role: s.certificateRole()}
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
	sec.plain, sec.credential = answers.Count(enroll.Plain) > 0, has != nil || file != ""
	switch {
	case !sec.credential && (secured || current == modeRequired || current == modeOptional):
		return nil, errors.New("this cluster has TLS, and this host has no certificate: give its token as --token-file; goosefs token --valid 1h on a master prints one")
	case !sec.credential:
		return sec, nil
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
	if sec.certified = enroll.Suffices(has, sec.role); sec.mended[pki.CertificateFile] != nil {
		h.say("This master's certificate is not valid at this time, so it gets a new one.")
		sec.waited, sec.lacking = true, []string{"this host"}
	} else if sec.certified {
		sec.certified = h.askCluster(ctx, s, sec, nil, answers)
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
		h.askCluster(ctx, s, sec, sec.granted, answers)
	case answers.Count(enroll.Refused) > 0:
		return nil, fmt.Errorf("the token is refused: %s", answers)
	case answers.Count(enroll.Untimely) > 0:
		return nil, fmt.Errorf("the clocks differ, so a new certificate is not valid here: %s", answers)
	case sec.remedy == enrollAgain:
		return nil, fmt.Errorf("no master issues a certificate, so this host keeps those that it has: %s", answers)
	case sec.plain && (!s.Master || sec.mode() == modeRequired):
		return nil, fmt.Errorf("the cluster has no TLS yet: run goosefs join with the token on its masters first (%s)", answers)
	case s.Master && !token.IsCluster():
		return nil, fmt.Errorf("no master answers, so this token cannot be used: %s", answers)
	}
	return sec, nil
}

func showAuthority(answers enroll.Answers) bool {
	return slices.ContainsFunc(answers, func(a enroll.Answer) bool { return a.Authority != "" })
}

func trustsAny(has *pki.Credentials, answers enroll.Answers) bool {
	return slices.ContainsFunc(answers, func(a enroll.Answer) bool {
		return a.Authority != "" && !has.Contradicts(pki.Token{Authority: a.Authority})
	})
}

// askCluster completes the situation over verified connections. It reports whether the masters accept the host's certificate, which is in
// files or, if those are nil, in its folder.
func (h *host) askCluster(ctx context.Context, s *setup, sec *security, files pki.Files, answers enroll.Answers) (accepted bool) {
	sec.lacking = []string{"the masters"}
	folder, err := pki.Open(sec.folder, nil)
	if files != nil {
		folder, err = pki.Fixed(files)
	}
	c, bad := s.conf(conf.RoleUser, modeProperty+"="+modeOff)
	if err != nil || bad != nil {
		return false
	}
	network := wire.TCP{Hosts: c.HostTable()}
	f, err := h.Open(c, wire.NewTLS(network, folder, wire.Required, nil))
	if err != nil {
		return false
	}
	defer f.Close()
	for _, a := range answers {
		if a.Authority == "" {
			continue
		}
		p, err := f.Process(ctx, a.Address)
		if wire.CertificateRefused(err) {
			return false
		}
		sec.optional = sec.optional || slices.ContainsFunc(p.Properties, func(p client.Property) bool {
			return p.Name == modeProperty && strings.EqualFold(p.Value, modeOptional)
		})
	}
	if sec.current == modeOptional {
		sec.lacking = withoutTLS(ctx, f, network, answers)
	}
	return true
}

// withoutTLS returns the masters and live workers that answer in plain text.
func withoutTLS(ctx context.Context, f *client.FS, network wire.Network, masters enroll.Answers) (lacking []string) {
	if masters.Count(enroll.Plain) == 0 {
		workers, err := f.Workers(ctx)
		if err != nil {
			return []string{"a leading master"}
		}
		var addresses []string
		for _, w := range workers {
			if w.Live {
				addresses = append(addresses, wire.HostPort(w.Host, w.Port))
			}
		}
		masters = enroll.Survey(ctx, network, addresses)
	}
	for _, a := range masters {
		if a.State == enroll.Plain {
			lacking = append(lacking, a.Address)
		}
	}
	return lacking
}

// configure adds the properties that follow from a host's security.
func (s *setup) configure(sec *security) {
	if sec.current == modeOptional && !sec.certified { // the first pass is not over
		sec.lacking = []string{"this host"}
	}
	s.properties[modeProperty] = cmp.Or(s.typedMode, sec.mode())
	if s.properties[modeProperty] == modeOff && s.typedMode == "" {
		delete(s.properties, modeProperty)
	}
	own := byName(s.site.pairs)
	maps.Copy(own, s.properties)
	if s.Master && sec.sealed && own[keyProperty] == "" {
		s.properties[keyProperty] = filepath.Join(sec.folder, pki.SecretsKeyFile)
	}
}

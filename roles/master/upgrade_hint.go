package master

import (
	"slices"
	"strings"

	"goosefs/internal/wire/clusterpb"
	"goosefs/raftlog"
)

// upgradeHints tell of an upgrade that is not complete.
func (m *Master) upgradeHints() []string {
	if !m.admission.upgrading.Load() {
		return nil
	}
	self := &clusterpb.Peer{MemberId: m.core.Identity.ID, Format: Format, HoldsUpgrade: m.admission.holdsUpgrade()}
	return []string{upgradeHint(m.admission.open(), m.core.Raft.Members(), append(m.core.Quorum.Known(), self))}
}

// upgradeHint names the members for which the end of an upgrade waits. open says that this master admits everybody, as each does that holds it back.
func upgradeHint(open bool, members []raftlog.Member, known []*clusterpb.Peer) string {
	var awaited []string
	for _, m := range members {
		if !slices.ContainsFunc(known, func(p *clusterpb.Peer) bool { return allowsFormat(p, m) }) {
			awaited = append(awaited, m.Address)
		}
	}
	slices.Sort(awaited)
	hint := "The upgrade from " + previousRelease + " is not complete"
	if open || slices.ContainsFunc(known, (*clusterpb.Peer).GetHoldsUpgrade) {
		hint = "The cluster is still open to every host, because its upgrade from " + previousRelease + " is not complete"
	}
	if len(awaited) > 0 {
		hint += ": it waits for " + strings.Join(awaited, ", ")
	}
	return hint + ". Each master must run this release, have a certificate, and not have goosefs.security.tls.mode=OPTIONAL: see docs/operate/upgrade.md."
}

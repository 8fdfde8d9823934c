package master

import (
	"slices"
	"strings"

	"goosefs/wire/clusterpb"
)

// awaited returns the masters for which the end of an upgrade waits, as far as this one knows.
func (m *Master) awaited() (addrs []string) {
	known := m.core.Quorum.Known()
	for _, member := range m.core.Raft.Members() {
		ready := slices.ContainsFunc(known, func(p *clusterpb.Peer) bool { return allowsFormat(p, member) })
		if member.ID == m.core.Identity.ID {
			ready = !m.admission.holdsUpgrade()
		}
		if !ready {
			addrs = append(addrs, member.Address)
		}
	}
	slices.Sort(addrs)
	return addrs
}

// upgradeHint is what doctor says of a cluster that has not closed yet.
func upgradeHint(open bool, awaited []string) string {
	hint := "The upgrade from " + previousRelease + " is not complete"
	if open {
		hint = "The cluster is still open to every host, because its upgrade from " + previousRelease + " is not complete"
	}
	if len(awaited) > 0 {
		hint += ": it waits for " + strings.Join(awaited, ", ")
	}
	return hint + ". Each master must run this release, have a certificate, and not have goosefs.security.tls.mode=OPTIONAL: see docs/operate/upgrade.md."
}

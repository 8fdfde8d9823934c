package master

import (
	"fmt"

	"goosefs/internal/wire/clusterpb"
	"goosefs/roles/master/audit"

	"google.golang.org/grpc"
)

// openAudit starts the audit log; nil if there is to be none.
func openAudit(o Options) *audit.Log {
	if o.AuditFile == "" {
		return nil
	}
	return audit.Open(o.AuditFile, o.AuditBytes, o.Log)
}

// audited puts the options of the gate between those of the audit log.
func (m *Master) audited(gate []grpc.ServerOption) []grpc.ServerOption {
	if m.audit == nil {
		return gate
	}
	return m.audit.Around(gate, m.core.Store)
}

// tellAudit says in p why the audit log is not being written, if it is not.
func (m *Master) tellAudit(p *clusterpb.Peer) {
	if m.audit == nil {
		return
	}
	if err := m.audit.Problem(); err != nil {
		p.Problems = append(p.Problems, fmt.Sprintf("Master %s cannot write its audit log (%v). Make room there, or change goosefs.master.audit.logging.file.", m.self.Journal, err))
	}
}

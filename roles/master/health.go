package master

import (
	"context"
	"fmt"
	"slices"
	"time"

	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"
	"goosefs/metastore"
	"goosefs/roles/daemon/metrics"
	"goosefs/roles/master/audit"
	"goosefs/roles/master/core"
	"goosefs/roles/master/health"
	"goosefs/roles/master/workers"
	"goosefs/ufs/frozen"
	"goosefs/ufs/link"

	"google.golang.org/grpc"
)

func (m *Master) newHealth() *health.Service {
	return health.New(health.Leader{
		Leads: func() error {
			_, err := m.core.Leads()
			return err
		},
		Workers:        func() []*clusterpb.WorkerStatus { return m.core.Workers.Status(m.core.Now()) },
		Clones:         func() map[string]string { return m.core.Workers.Clones(time.Now()) },
		Mounts:         func() []metastore.Mount { return m.core.Store.Mounts() },
		Probe:          m.core.Sources.Probe,
		ProbeOnWorkers: m.probeOnWorkers,
		AtRisk: func() map[int64]string {
			workerOf := make(map[int64]string)
			for file, block := range strandedFiles(m.core) {
				workerOf[file] = block.Worker
			}
			return workerOf
		},
		Copies: func() (int, int64) { return m.options.DurableCopies, m.underreplicated.Load() },
		Sessions: func() []*clusterpb.MountSession {
			if t := m.core.CurrentTerm(); t != nil {
				return t.Keeper.Table.List()
			}
			return nil
		},
		Following: func() (f health.Following) {
			if t := m.core.CurrentTerm(); t != nil {
				f.QueueFailures, f.RequestsAnHour = t.QueueFailures.ByMount(), t.Refresher.RequestsAnHour()
			}
			return f
		},
		Changes: func() int64 { return int64(m.core.Raft.CommitLatency().Count) },
		Go:      func(work func(context.Context)) { m.wg.Go(func() { work(m.ctx) }) },
	})
}

// knownAddresses are those of the masters and workers.
func knownAddresses(co *core.Core) (addrs []string) {
	for _, member := range co.Raft.Members() {
		addrs = append(addrs, member.Address, co.Quorum.ClientAddress(member))
	}
	for _, w := range co.Workers.Status(co.Now()) {
		addrs = append(addrs, wire.HostPort(w.GetHost(), int(w.GetRpcPort())))
	}
	return addrs
}

// probeOnWorkers leaves out sources that are closed on purpose, and frozen states, which consist of other sources' files.
func (m *Master) probeOnWorkers(round int64, mounts []metastore.Mount) {
	order := &clusterpb.ProbeOrder{Round: round}
	for _, mount := range mounts {
		if uri, options, _ := m.core.Sources.ForWorkers(mount); link.Allowed("", options) == nil && !frozen.Is(uri) {
			order.Mounts = append(order.Mounts, &clusterpb.FileSource{MountId: mount.ID, Ufs: uri, Options: options})
		}
	}
	m.core.Workers.Tell(&clusterpb.WorkerOrders{Probe: order})
}

// strandedFiles maps each version that is still needed, and has its only copy on a worker that cannot serve it, to its first such block.
func strandedFiles(co *core.Core) map[int64]workers.Stranded {
	byFile := make(map[int64][]workers.Stranded)
	for _, b := range co.Workers.Stranded() {
		byFile[wire.FileID(b.Block)] = append(byFile[wire.FileID(b.Block)], b)
	}
	first := make(map[int64]workers.Stranded)
	var settled []int64
	for file, blocks := range byFile {
		n, _, err := co.Store.Get(file)
		switch one := []int64{file}; {
		case len(persistedOf(co, one)) > 0 || len(unknownFiles(co, one)) > 0:
			for _, b := range blocks {
				settled = append(settled, b.Block)
			}
		case co.Store.Content(file) != nil:
		case err == nil && n.Completed || stillNeeded(co, file): // the writer of another one still has its bytes, or is told
			first[file] = slices.MinFunc(blocks, func(a, b workers.Stranded) int { return int(a.Block - b.Block) })
		}
	}
	co.Workers.Settle(settled)
	return first
}

func (m *Master) healthMetrics(p *metrics.Page) {
	report := m.health.Report()
	p.Gauge("goosefs_cluster_files_at_risk", "Files whose only copy is on a worker that cannot serve it.", float64(report.GetFilesAtRisk()))
	for kind, n := range health.Count(report.GetFaults()) {
		p.Gauge("goosefs_cluster_faults", "Faults of workers, disks, sources, proxies and mounts; goosefs fsadmin doctor names them.", float64(n), "kind", kind)
	}
}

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

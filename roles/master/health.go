package master

import (
	"context"
	"slices"
	"syscall"

	"goosefs/metastore"
	"goosefs/roles/master/internal/health"
	"goosefs/roles/master/internal/readthrough"
	"goosefs/roles/master/workers"
	"goosefs/roles/metrics"
	"goosefs/secrets"
	"goosefs/ufs"
	"goosefs/ufs/limit"
	"goosefs/wire"
	"goosefs/wire/clusterpb"
)

func (m *Master) newHealth() *health.Service {
	return health.New(health.Leader{
		Leads: func() error {
			_, err := m.leads()
			return err
		},
		Workers: func() []*clusterpb.WorkerStatus { return m.registry.Status(m.now()) },
		Mounts:  func() []metastore.Mount { return m.store.Mounts() },
		Probe:   m.sources.probe,
		AtRisk: func() map[int64]string {
			workerOf := make(map[int64]string)
			for file, block := range m.stranded() {
				workerOf[file] = block.Worker
			}
			return workerOf
		},
		Sessions: func() []*clusterpb.MountSession {
			if t := m.currentTerm(); t != nil {
				return t.keeper.Table.List()
			}
			return nil
		},
		Changes: func() int64 { return int64(m.raft.CommitLatency().Count) },
		Go:      func(work func(context.Context)) { m.wg.Go(func() { work(m.ctx) }) },
	})
}

// probe asks a source for its top directory, as a new mount would. It opens the source anew, so no cache answers and no counter moves.
// A source that is closed on purpose, or whose secrets do not open, is left alone: doctor names the latter elsewhere.
func (s *sources) probe(ctx context.Context, mount metastore.Mount) error {
	mount.ID = 0
	src := s.new(mount)
	defer src.close()
	if src.locked != nil || limit.Allowed(secrets.MaskURI(src.mount.UFS), src.mount.Options) != nil {
		return nil
	}
	if err := src.connect(); err != nil {
		return err
	}
	return src.use(func(u ufs.UFS) error {
		_, err := u.Stat(ctx, "")
		return err
	})
}

// stranded maps each version that is still needed, and has its only copy on a worker that cannot serve it, to its first such block.
func (m *Master) stranded() map[int64]workers.Stranded {
	byFile := make(map[int64][]workers.Stranded)
	for _, b := range m.registry.Stranded() {
		byFile[wire.FileID(b.Block)] = append(byFile[wire.FileID(b.Block)], b)
	}
	first := make(map[int64]workers.Stranded)
	var settled []int64
	for file, blocks := range byFile {
		n, _, err := m.store.Get(file)
		switch one := []int64{file}; {
		case len(m.persistedOf(one)) > 0 || len(m.unknown(one)) > 0:
			for _, b := range blocks {
				settled = append(settled, b.Block)
			}
		case m.store.Content(file) != nil:
		case err == nil && n.Completed || m.needs(file): // the writer of another one still has its bytes, or is told
			first[file] = slices.MinFunc(blocks, func(a, b workers.Stranded) int { return int(a.Block - b.Block) })
		}
	}
	m.registry.Settle(settled)
	return first
}

func (m *Master) healthMetrics(p *metrics.Page) {
	report := m.health.Report()
	p.Gauge("goosefs_cluster_files_at_risk", "Files whose only copy is on a worker that cannot serve it.", float64(report.GetFilesAtRisk()))
	for kind, n := range health.Count(report.GetFaults()) {
		p.Gauge("goosefs_cluster_faults", "Faults of workers, disks, sources, proxies and mounts; goosefs fsadmin doctor names them.", float64(n), "kind", kind)
	}
}

func (m *Master) newReadThrough() *readthrough.Service {
	return readthrough.New(readthrough.Leader{
		Source: func(ctx context.Context, file int64) (*clusterpb.FileSource, error) {
			return (&workersService{Master: m}).Source(ctx, &clusterpb.SourceRequest{FileId: file})
		},
		Allow: func(ctx context.Context, file int64) error { return m.checker.AllowRead(ctx, file) },
		Use: func(id int64, work func(ufs.UFS) error) error {
			mounts := m.store.Mounts()
			i := slices.IndexFunc(mounts, func(mount metastore.Mount) bool { return mount.ID == id })
			if i < 0 {
				return syscall.ESTALE
			}
			src, err := m.sources.get(mounts[i])
			if err != nil {
				return err
			}
			return src.use(work)
		},
	}, m.options.ReadThroughRate, m.log)
}

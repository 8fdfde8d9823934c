package console

import (
	"context"
	"net"
	"strconv"
	"time"

	"goosefs/internal/client"
)

type workers struct {
	Workers []workerRow
	Sum     workerSum
	Shares  []client.ShareUsage
	Direct  int64 // bytes that clients have read from the disks of workers, by their estimate

	Mounts       []client.MountSession
	MountsHidden bool // they are for superusers
}

type workerRow struct {
	client.Worker
	Address string
	Up      time.Duration
}

// workerSum counts bytes of live workers only.
type workerSum struct {
	Live, Lost  int64
	Used, Quota int64
}

func sumOf(workers []client.Worker) (s workerSum) {
	for _, w := range workers {
		if !w.Live {
			s.Lost++
			continue
		}
		s.Live++
		for _, t := range w.Tiers {
			s.Used, s.Quota = s.Used+t.Used, s.Quota+t.Quota
		}
	}
	return s
}

func addressOf(w client.Worker) string { return net.JoinHostPort(w.Host, strconv.Itoa(w.Port)) }

func workersPage(ctx context.Context, v *visit) (any, error) {
	list, err := v.fs.Workers(ctx)
	if err != nil {
		return nil, err
	}
	page := workers{Sum: sumOf(list), Shares: client.SumShares(list)}
	for _, w := range list {
		page.Workers = append(page.Workers, workerRow{w, addressOf(w), v.quorum.state.Now.Sub(w.Started)})
	}
	if page.Direct, err = v.fs.LocalReads(ctx); err != nil {
		return page, err
	}
	page.Mounts, err = v.fs.MountSessions(ctx)
	if page.MountsHidden = isDenied(err); page.MountsHidden {
		err = nil
	}
	return page, err
}

package shell

import (
	"context"
	"time"

	"goosefs/internal/client"
)

func (f *fakeCluster) PlanRecovery(context.Context) (client.Recovery, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return client.Recovery{Survivor: "hbase-master-0:26000", Pending: 7, Parked: 2, Journals: []client.MasterJournal{
		{JournalAddress: "hbase-master-0:26002", State: client.JournalKept, Last: 4711},
		{JournalAddress: "hbase-master-1:26002", State: client.JournalGone},
		{JournalAddress: "hbase-master-2:26002", State: client.JournalUnknown},
		{JournalAddress: "hbase-master-3:26002", State: client.JournalKept, Last: 4700},
	}}, f.mu.fails["plan /"]
}

func (f *fakeCluster) Recover(_ context.Context, survivor string, _ bool) (client.Recovery, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.mu.state.Recovered = time.UnixMilli(1)
	return client.Recovery{Survivor: survivor, Began: f.mu.state.Recovered}, f.mu.fails["recover /"]
}

func (f *fakeCluster) Rejoin(_ context.Context, master, _ string) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.mu.fails["rejoin "+master]
}

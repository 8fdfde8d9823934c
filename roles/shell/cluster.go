package shell

import (
	"context"
	"iter"
	"time"

	"goosefs/internal/client"
	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"
	"goosefs/roles/doctor"
)

// cluster is what the commands use of a client. See client.FS for what the methods do.
type cluster interface {
	administration
	doctor.Cluster
	Close() error

	Stat(ctx context.Context, path string, o client.StatOptions) (client.Info, error)
	List(ctx context.Context, path string, o client.StatOptions) iter.Seq2[client.Info, error]
	LoadTree(ctx context.Context, path string, o client.StatOptions) (loaded bool, err error)
	Feed(ctx context.Context, path string, o client.FeedOptions) iter.Seq2[client.FeedBatch, error]
	Open(ctx context.Context, path string) (file, error)
	Directly(ctx context.Context, info client.Info) error

	Create(ctx context.Context, path string, o client.CreateOptions) (newFile, error)
	PersistAfter(ctx context.Context, path string, wait time.Duration) error
	PersistTries(ctx context.Context, path string) (*clusterpb.PersistenceTries, error)

	Drain(ctx context.Context, path string, patience time.Duration, progress func(client.Backlog)) error
	Dropped(ctx context.Context, q wire.DroppedQuery) (wire.DroppedFiles, error)
	Resolve(ctx context.Context, path string, keep client.Keep) (first []client.LoggedChange, count int64, err error)
	DiscardMount(ctx context.Context, path string) (changes, bytes int64, err error)

	Mkdir(ctx context.Context, path string, o client.MkdirOptions) error
	Touch(ctx context.Context, path string) error
	Remove(ctx context.Context, path string, o client.RemoveOptions) error
	Rename(ctx context.Context, src, dst string) error
	SetACL(ctx context.Context, path string, action client.ACLAction, entries []client.ACLEntry, recursive bool) error

	Mount(ctx context.Context, path, ufs string, o client.MountOptions) error
	UpdateMount(ctx context.Context, path string, o client.MountOptions) error
	Unmount(ctx context.Context, path string) error

	CreateNamespace(ctx context.Context, name, ufs string, o client.NamespaceOptions) error
	DeleteNamespace(ctx context.Context, name string) error
	UpdateNamespace(ctx context.Context, name string, o client.NamespaceChange) error
	SetNamespacePolicy(ctx context.Context, name string, o client.NamespacePolicy) error
	StatNamespace(ctx context.Context, name string) (client.Namespace, error)
	Namespaces(ctx context.Context) ([]client.Namespace, error)

	Free(ctx context.Context, path string, recursive bool) error
	Load(ctx context.Context, info client.Info, progress func(bytes int64)) error

	StartLoad(ctx context.Context, path string, o client.LoadOptions) (client.Job, error)
	StartCopy(ctx context.Context, src, dst string, o client.CopyOptions) (client.Job, error)
	StartPersist(ctx context.Context, path string, o client.PersistOptions) (client.Job, error)
	Job(ctx context.Context, id int64) (client.Job, error)
	Jobs(ctx context.Context) ([]client.Job, error)
	CancelJob(ctx context.Context, id int64) (client.Job, error)

	MasterMetrics(ctx context.Context) (map[string]int64, error)
	SourceReport(ctx context.Context) (client.SourceReport, error)
	LostFiles(ctx context.Context, most int64) (files []client.LostFile, count int64, err error)

	Decommission(ctx context.Context, worker string, stay bool) error
	AddMaster(ctx context.Context, addr string) error
	RemoveMaster(ctx context.Context, addr string) error
	Elect(ctx context.Context, addr string) (string, error)
	Rejoin(ctx context.Context, master, cluster string) error
	Recover(ctx context.Context, survivor string, force bool) (client.Recovery, error)
	Checkpoint(ctx context.Context) (host string, err error)
	Backup(ctx context.Context, dir string) (*clusterpb.BackupDone, error)
}

// file is an open file: one version of it.
type file interface {
	Info() client.Info
	ReadAt(ctx context.Context, p []byte, off int64) (int, error)
	WillRead(off, n int64)
	Close() error
}

// clientCluster gives a client's files their interface.
type clientCluster struct{ *client.FS }

func (c clientCluster) Open(ctx context.Context, path string) (file, error) {
	f, err := c.FS.Open(ctx, path)
	if err != nil {
		return nil, err
	}
	return f, nil
}

// newFile is a file that is being written. Exactly one of Close and Cancel ends it.
type newFile interface {
	Write(p []byte) (int, error)
	Close() error
	Cancel() error
}

func (c clientCluster) Create(ctx context.Context, path string, o client.CreateOptions) (newFile, error) {
	w, err := c.FS.CreateFile(ctx, path, o)
	if err != nil {
		return nil, err
	}
	return w, nil
}

// administration is what commands for administrators use of a client, see client.FS.
type administration interface {
	OpenInfo(info client.Info) file
	SetAttributes(ctx context.Context, path string, a client.Attributes) error
	CheckConsistency(ctx context.Context, path string) ([]string, error)

	SetLogLevel(ctx context.Context, addr, level string) (was string, err error)
	HotFiles(ctx context.Context, addr string) (map[int64]int64, error)
	FilePath(ctx context.Context, id int64) (string, error)
	ConsoleLink(ctx context.Context, master string) (*clusterpb.ConsoleLink, error)
	ClearMetrics(ctx context.Context) error
	ClearWorkerMetrics(ctx context.Context, addr string) error

	PathSettings(ctx context.Context) (client.PathSettings, error)
	ChangeSettings(ctx context.Context, path string, c client.SettingsChange) error

	BlockInfo(ctx context.Context, id int64) (client.BlockInfo, error)
	SetUFSMode(ctx context.Context, ufs string, mode client.UFSMode) error
	StateLockHolders(ctx context.Context) ([]string, error)
}

// OpenInfo opens the version of a file that info describes. Its ReadPolicy says whether workers keep what is read.
func (c clientCluster) OpenInfo(info client.Info) file { return c.FS.OpenInfo(info) }

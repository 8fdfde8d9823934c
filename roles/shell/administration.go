package shell

import (
	"context"

	"goosefs/internal/client"
)

// administration is what commands for administrators use of a client, see client.FS.
type administration interface {
	OpenInfo(info client.Info) file
	SetAttributes(ctx context.Context, path string, a client.Attributes) error
	CheckConsistency(ctx context.Context, path string) ([]string, error)

	Process(ctx context.Context, addr string) (client.Process, error)
	CheckPorts(ctx context.Context, addr string, targets []string) (closed map[string]string, webPort int, err error)
	SetLogLevel(ctx context.Context, addr, level string) (was string, err error)
	HotFiles(ctx context.Context, addr string) (map[int64]int64, error)
	FilePath(ctx context.Context, id int64) (string, error)
	ConsoleLink(ctx context.Context, master string) (client.ConsoleLink, error)
	MountSessions(ctx context.Context) (sessions []client.MountSession, err error)
	Uploads(ctx context.Context) ([]client.Upload, error)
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

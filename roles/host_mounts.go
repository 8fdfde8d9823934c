package roles

import (
	"io"
	"slices"

	"goosefs/internal/client"
	"goosefs/internal/conf"
)

// FolderConf reads the configuration by which a command reaches the mount of goosefs mount that runs in a folder. The host's own
// configuration has no part in it.
func (e Env) FolderConf(dir string) (*conf.Conf, error) {
	args := slices.Concat([]string{"goosefs.user.rpc.retry.max.duration=10s"}, e.Properties)
	cfg, _, err := conf.Load(conf.Input{ConfDir: dir, Env: func(string) string { return "" }, Args: args, Role: conf.RoleUser})
	return cfg, err
}

// OpenFolder makes a client of that mount.
func (e Env) OpenFolder(dir string) (*client.FS, error) {
	cfg, err := e.FolderConf(dir)
	if err != nil {
		return nil, err
	}
	o, err := clientConfig(cfg, logger(cfg, io.Discard))
	if err != nil {
		return nil, err
	}
	return client.New(o)
}

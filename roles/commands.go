package roles

import (
	"goosefs/roles/mount"
	"goosefs/roles/shell"
)

// hostMounts connects the commands of shell to the mounts of goosefs mount.
func hostMounts(env Env) shell.HostMounts {
	return shell.HostMounts{
		Open:  env.OpenFolder,
		Conf:  env.FolderConf,
		Serve: env.ServeSource,
		Job:   env.RunFolder,
		Roots: MountRoots,
		List: func() (mounts []shell.HostMount, err error) {
			found, err := mount.List()
			for _, m := range found {
				mounts = append(mounts, shell.HostMount(m))
			}
			return mounts, err
		},
		Locate: func(path string) (shell.HostMount, string, error) {
			m, inner, err := mount.Locate(path)
			return shell.HostMount(m), inner, err
		},
	}
}

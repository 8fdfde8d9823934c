package roles

import (
	"cmp"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"syscall"

	"goosefs/internal/client"
	"goosefs/internal/conf"
	"goosefs/internal/rights"
	"goosefs/ufs/scheme"
)

// sharesHostWithMasters says whether a mount is to keep other users from the local folders that they cannot reach on this host. With
// masters elsewhere, a path of theirs may mean anything here, even this mount. goosefs mount lets others in only if it is told to.
func sharesHostWithMasters(c *conf.Conf) bool {
	own, _ := os.Hostname()
	elsewhere := func(address string) bool {
		host, _, _ := net.SplitHostPort(address)
		host = cmp.Or(c.HostTable()[host], host)
		return host != own && host != "localhost" && !net.ParseIP(host).IsLoopback()
	}
	return c.Bool("goosefs.security.authentication.kernel.enabled") && c.String(socketsProperty) == "" && !slices.ContainsFunc(c.MasterAddresses(), elsewhere)
}

// asOnHost shows the mount point of a local folder that not everybody can reach with the rights that users have on the host.
func asOnHost(info client.Info) client.Info {
	folder := scheme.Folder(info.UFSPath)
	if folder == "" {
		return info
	}
	folder, err := filepath.EvalSymlinks(folder)
	if err != nil { // the masters have it in a container
		return info
	}
	found, err := os.Stat(folder)
	if err != nil {
		return info
	}
	mode, owner := rights.HostBehind(folder, found, func(string) bool { return false })
	if mode&0o055 == 0o055 {
		return info
	}
	of := found.Sys().(*syscall.Stat_t)
	info.Mode, info.Owner, info.Group = info.Mode&^0o777|uint32(mode.Perm()), "0", strconv.Itoa(int(of.Gid))
	if owner {
		info.Owner = strconv.Itoa(int(of.Uid))
	}
	return info
}

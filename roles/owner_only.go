package roles

import (
	"fmt"
	"path/filepath"

	"goosefs/internal/conf"
	"goosefs/internal/wire"
	"goosefs/internal/wire/auth"
)

// admitting is tcp with listeners for those whom the process serves.
func admitting(c *conf.Conf, tcp wire.Network) wire.Network {
	if c.Bool(auth.OwnerOnlyProperty) {
		return auth.OwnerNetwork(tcp)
	}
	return tcp
}

// restrictLocal gives the state of goosefs local the same users as its ports. All of it has private modes, but the default root.
func restrictLocal(c *conf.Conf) error {
	f := auth.OwnerFolder{Dir: c.String("goosefs.work.dir"), Rest: []string{localKey, localStorage, "journal", "metastore", "logs", "tls"}}
	for i := range localWorkers {
		f.Rest = append(f.Rest, fmt.Sprintf("worker-%d", i))
	}
	if c.String(rootProperty) == filepath.Join(f.Dir, localStorage) {
		f.Readable = []string{localStorage}
	}
	return f.Restrict(c.Bool(auth.OwnerOnlyProperty))
}

package proxy

import (
	"crypto/tls"
	"fmt"
	"net/netip"
	"path/filepath"
	"strings"
	"sync/atomic"

	"goosefs/internal/client"
	"goosefs/internal/conf"
	"goosefs/internal/pki"
	"goosefs/internal/wire"
	"goosefs/internal/wire/auth"
)

const certificateProperty = "goosefs.proxy.tls.folder"

// Address is where a proxy listens by its configuration.
func Address(c *conf.Conf) string {
	return wire.HostPort(c.String("goosefs.proxy.web.bind.host"), c.Int("goosefs.proxy.web.port"))
}

func limitsOf(c *conf.Conf) Options {
	return Options{Timeout: c.Duration("goosefs.proxy.client.timeout"), Requests: c.Int("goosefs.proxy.requests.max")}
}

// FromConf reads the options from the configuration. The proxy has TLS if it has a certificate of its own, or if own has TLS. It then
// takes plain text as masters do: from all while TLS is optional, else from this host and the networks of unverified callers.
func FromConf(c *conf.Conf, own client.Config) (Options, error) {
	o := limitsOf(c)
	o.Client, o.Domains = own, strings.Fields(strings.ReplaceAll(c.String(domainsProperty), ",", " "))
	o.names = []string{c.String("goosefs.proxy.web.bind.host"), c.String("goosefs.worker.hostname"), c.String("goosefs.master.hostname")}
	cluster, secured := own.Network.(*wire.TLS)
	secured = secured && cluster.Mode != wire.Automatic
	gate, err := auth.OptionsOf(c)
	switch dir := c.String(certificateProperty); {
	case err != nil:
	case dir != "":
		o.Certificate, err = certificateIn(dir)
	case secured:
		o.Certificate = func() *tls.Certificate { return cluster.Folder.Load().Own }
	}
	if o.Certificate != nil && (!secured || cluster.Mode == wire.Required) {
		o.Plain = func(from netip.Addr) bool { return from.IsLoopback() || gate.Admits(from) }
	}
	return o, err
}

// certificateIn reads a folder for each connection. While its files make no sense, as in the middle of a replacement, the last good ones count.
func certificateIn(dir string) (func() *tls.Certificate, error) {
	var good atomic.Pointer[tls.Certificate]
	load := func() error {
		c, err := tls.LoadX509KeyPair(filepath.Join(dir, pki.CertificateFile), filepath.Join(dir, pki.KeyFile))
		if err == nil {
			good.Store(&c)
		}
		return err
	}
	if err := load(); err != nil {
		return nil, fmt.Errorf("%s: %w", certificateProperty, err)
	}
	return func() *tls.Certificate {
		_ = load()
		return good.Load()
	}, nil
}

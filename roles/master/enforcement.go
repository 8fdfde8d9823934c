package master

import (
	"context"
	"strconv"

	"goosefs/conf"
	"goosefs/metastore"
	"goosefs/roles/master/internal/core"
	"goosefs/roles/master/internal/sleep"
	"goosefs/wire"
	"goosefs/wire/auth"
)

// A cluster with a token keeps in its namespace whether it enforces permissions, so a master that is added or restored needs no setting.

const permissionsProperty = "goosefs.security.authorization.permission.enabled"

// permissionFacts are what a master's enforcement of permissions depends on.
type permissionFacts struct {
	configured string // true or false; empty: not set
	recorded   string // the same, in the namespace
	tls        bool
	token      bool // the cluster has had a token, and its callers authenticate
	fresh      bool // the namespace has no root yet, or this master has yet to receive it
}

// enforced reports whether the master enforces permissions.
func (f permissionFacts) enforced() bool {
	switch {
	case f.configured != "":
		return f.configured == "true"
	case f.recorded != "":
		return f.recorded == "true"
	}
	return f.fresh && f.tls // until it knows more
}

// toRecord is what a leader writes into the namespace; empty: nothing.
func (f permissionFacts) toRecord() string {
	if on := f.enforced(); on != (f.recorded == "true") && (f.token || f.recorded != "") {
		return strconv.FormatBool(on)
	}
	return ""
}

// configuredPermissions is true or false, or empty if the setting is left to the cluster.
func (o Options) configuredPermissions() string {
	if o.Permissions || o.Conf != nil && o.Conf.Set(permissionsProperty) {
		return strconv.FormatBool(o.Permissions)
	}
	return ""
}

func (m *Master) permissionFacts() permissionFacts {
	// In this order: the record is older than the root.
	f := permissionFacts{configured: m.options.configuredPermissions(), fresh: !rootReady(m.core), tls: m.options.hasTLS(), token: m.hasToken}
	root, _, err := m.core.Store.Get(metastore.RootID)
	if f.recorded = string(root.Xattr[core.PermissionsXattr]); err != nil { // a store that cannot be read changes nothing
		f.recorded = strconv.FormatBool(m.core.Permissions.On())
	}
	return f
}

// hasToken reports whether a master belongs to a cluster with a token, whose callers authenticate.
func (o Options) hasToken() bool {
	n, ok := o.Network.(*wire.TLS)
	return ok && o.Auth.Scheme == auth.SIMPLE && n.Folder.Load().KnowsClusterToken()
}

func (m *Master) updatePermissions() {
	m.core.Permissions.Update(func() bool { return m.permissionFacts().enforced() })
}

// followPermissions puts the cluster's setting into force, now and whenever a leader changes it.
func (m *Master) followPermissions() {
	m.updatePermissions()
	if m.options.hasTLS() && m.options.configuredPermissions() == "" {
		m.wg.Go(func() {
			for sleep.For(m.ctx, revokedEvery) {
				m.updatePermissions()
			}
		})
	}
}

// recordPermissions makes a new leader's setting the cluster's. Only a new cluster waits for that: another serves with a full journal, too.
func (m *Master) recordPermissions(ctx context.Context) error {
	f := m.permissionFacts()
	value := f.toRecord()
	if value == "" {
		return nil
	}
	switch err := m.setRootXattr(ctx, core.PermissionsXattr, []byte(value)); {
	case err == nil:
		m.log.Info("recorded the cluster's setting, for masters and workers that have none", permissionsProperty, value)
	case f.fresh:
		return err
	default:
		m.log.Warn("cannot record the cluster's setting: set it on all masters", permissionsProperty, value, "err", err)
	}
	return nil
}

func (m *Master) setRootXattr(ctx context.Context, name string, value []byte) error {
	_, err := m.core.Propose(ctx, metastore.SetAttribute{
		Header: m.core.Header(), Path: "/", FromSource: m.core.Store.MountAt("/").ReadOnly, SetXattr: map[string][]byte{name: value},
	}, "/")
	return err
}

// confInForce is the configuration with what this master has from the cluster; nil in tests that configure it otherwise.
func (m *Master) confInForce() *conf.Conf {
	m.updatePermissions()
	if c := m.conf.Load(); c == nil || !m.core.Permissions.On() {
		return c
	}
	return m.conf.Load().WithDetected("the cluster", permissionsProperty, "true")
}

package access

import (
	"io/fs"
	"path"
	"syscall"

	"goosefs/internal/wire/auth"
	"goosefs/internal/wire/clusterpb"
	"goosefs/metastore"
)

// checkRole checks a call that is not open and names no path. It is for workers, or for superusers. Without permissions, everybody
// is a superuser who is not limited.
func (k *Checker) checkRole(c caller, method string) error {
	ok, role := !c.id.Limited && (k.Off() || c.super), auth.Client
	switch {
	case ofWorkers(method):
		role = auth.Worker
		ok = ok && c.id.ActsAs(role)
	case method != clusterpb.Writeback_Backlog_FullMethodName: // mounts ask this, with the certificate of their host
		ok = ok && c.id.MayAdminister()
	}
	if ok {
		return nil
	}
	err := &fs.PathError{Op: path.Base(method), Path: c.user, Err: syscall.EPERM}
	return &metastore.Error{Text: k.Superusers.Explain(c.id, method, role), Err: err}
}

// ofWorkers says whether a method is for workers. The answers have the credentials of mounts, and the key of capabilities.
func ofWorkers(method string) bool {
	switch path.Dir(method)[1:] {
	case clusterpb.Workers_ServiceDesc.ServiceName, clusterpb.FileSources_ServiceDesc.ServiceName, clusterpb.Access_ServiceDesc.ServiceName:
		return true
	}
	return method == clusterpb.AccessKeys_FindAccessKey_FullMethodName || method == clusterpb.Health_ReportProxy_FullMethodName
}

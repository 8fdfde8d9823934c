package proxy

import (
	"strings"

	"goosefs/roles/proxy/internal/s3err"
)

// scope is [Options.Scope]. The directories above it exist only in the namespace, so an answer about any other key would be wrong: the
// real bucket may have it, and would never get it.
type scope string

func (s scope) contains(o object) bool { return strings.HasPrefix(o.path()+"/", string(s)+"/") }

// begins reports whether the keys in the scope begin with that of o.
func (s scope) begins(o object) bool { return strings.HasPrefix(string(s)+"/", "/"+o.bucket+"/"+o.key) }

func (s scope) refusal() error {
	return s3err.AccessDenied.Errorf("This endpoint serves only s3:/%s/.", s)
}

// checkScope admits what is in the scope, and what clients ask on their way to it. Deletions are checked key by key.
func (q *request) checkScope(op operation) error {
	s, o := scope(q.proxy.options.Scope), q.object
	if o.key == "" && strings.HasPrefix(op.name, "List") {
		o.key = q.query.Get("prefix")
	}
	if from, err := parseSource(q.r.Header.Get("X-Amz-Copy-Source")); err == nil && !s.contains(from) {
		return s.refusal()
	}
	onTheWay := strings.HasPrefix(op.name, "List") || strings.HasPrefix(op.name, "Head") || op.name == "GetBucketLocation" ||
		op.name == "CreateBucket" || op.name == "DeleteObjects" || op.name == "PutObject" && o.directory()
	if o.bucket == "" || s.contains(o) || onTheWay && s.begins(o) {
		return nil
	}
	return s.refusal()
}

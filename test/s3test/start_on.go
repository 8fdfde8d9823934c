package s3test

import (
	"os"
	"os/exec"
	"testing"
)

// StartOn is [Start] for buckets that a folder has already, with a given address and keys.
func StartOn(t testing.TB, root, endpoint, key, secret string) *Gateway {
	t.Helper()
	g := &Gateway{Endpoint: endpoint, Key: key, Secret: secret}
	server := exec.Command(find(t, "versitygw", "make prepare"), "--port", endpoint, "--quiet", "posix", root)
	server.Env = append(os.Environ(), "ROOT_ACCESS_KEY="+key, "ROOT_SECRET_KEY="+secret)
	g.serve(t, server)
	return g
}

package released_test

import (
	"fmt"
	"path/filepath"
	"testing"

	"goosefs/internal/secrets"
	"goosefs/test/marker"
	"goosefs/test/need"
	"goosefs/test/wait"
)

// TestSecretsAreSealed gives a key to a master whose release stored the secret of its buckets in clear. The secret leaves its
// folders, and what was pending still arrives with it.
func TestSecretsAreSealed(t *testing.T) {
	need.Long(t, "needs an S3 server")
	releases(t, "store.tar.gz", func(t *testing.T, r *release) {
		r.unpack("master.tar.gz")
		r.unpack("worker.tar.gz")
		key, folder := filepath.Join(r.home, "secrets.key"), filepath.Join(r.home, "master")
		if err := secrets.CreateKeyFile(key); err != nil || len(marker.Find(t, s3Secret, folder)) < 2 {
			t.Fatalf("%v; or journal and metastore of the release do not have the secret", err)
		}
		stop := r.start("master", "-Dgoosefs.master.secrets.key.file="+key)
		p := r.pending(r.files())
		wait.NoError(p.t, "the secret leaves the master's folders", func() error {
			if found := marker.Find(t, s3Secret, folder); len(found) > 0 {
				return fmt.Errorf("it is in %v", found)
			}
			return nil
		})
		stop()
		r.start("master", "-Dgoosefs.master.secrets.key.file="+key)
		r.startWorker()
		p.catchUp()
	})
}

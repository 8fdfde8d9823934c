package s3

import (
	"testing"

	"goosefs/test/s3test"
	"goosefs/test/ufstest"

	"github.com/minio/minio-go/v7"
)

// TestMoto has another server's opinion, also of what versitygw cannot do: to remove files from a bucket that keeps versions.
func TestMoto(t *testing.T) {
	t.Parallel()
	g := s3test.StartMoto(t)
	t.Run("Suite", func(t *testing.T) {
		ufstest.Run(t, func(t *testing.T) ufstest.Fixture {
			return mount(t, g, "s3://"+g.Bucket(t)+"/a set", map[string]string{partSize: "5MB"})
		})
	})
	t.Run("Versioned", func(t *testing.T) {
		cannot := map[string]string{}
		for _, name := range []string{"Abort", "MkdirRemove", "Staged"} {
			cannot[name] = "moto lists directories in which everything was removed"
		}
		for _, name := range []string{"List", "OddNames", "BadNames", "Cancel", "Concurrent", "Rename", "ListAll", "Trees"} {
			cannot[name] = "TestSuiteVersioned has it"
		}
		ufstest.Run(t, func(t *testing.T) ufstest.Fixture {
			bucket := g.Bucket(t)
			if err := g.Owner.SetBucketVersioning(t.Context(), bucket, minio.BucketVersioningConfiguration{Status: "Enabled"}); err != nil {
				t.Fatal(err)
			}
			f := mount(t, g, "s3://"+bucket, map[string]string{versioned: "true", partSize: "5MB"})
			f.Kept, f.Cannot = true, cannot
			return f
		})
	})
}

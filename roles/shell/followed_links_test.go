package shell

import (
	"errors"
	"os"
	"testing"

	"goosefs/test/rolestest"
)

func TestCommandsFollowOnlyTheLinksThatTheyName(t *testing.T) {
	r := newRealStage(t, rolestest.Options{})
	train := r.folder + "/data/train"
	if err := errors.Join(os.Mkdir(r.folder+"/data", 0o755), os.Mkdir(r.folder+"/exp", 0o755), os.WriteFile(train, []byte("samples"), 0o640),
		os.Symlink("../data", r.folder+"/exp/data"), os.Symlink("../data/train", r.folder+"/exp/train")); err != nil {
		t.Fatal(err)
	}
	wantMode := func(want os.FileMode) {
		t.Helper()
		if info, err := os.Stat(train); err != nil || info.Mode() != want {
			t.Fatalf("%v, %v; want mode %v", info, err, want)
		}
	}
	r.says(0, "fs ls -f /m")
	r.says(0, "fs cat /m/exp/data/train", "samples")
	r.says(0, "fs chmod -R go= /m/exp")
	r.says(exitFailure, "fs chmod -R go= /m/exp/data", "is a symbolic link to /m/data")
	wantMode(0o640)
	r.says(0, "fs chmod 600 /m/exp/data/train")
	r.says(0, "fs rm -R /m/exp")
	wantMode(0o600)
}

package wiretest

import (
	"os"
	"path/filepath"
	"testing"

	"goosefs/internal/wire/pb"
	"goosefs/test/rolestest"

	"google.golang.org/grpc/codes"
)

func TestAsyncWriteFallsBackToTheSource(t *testing.T) {
	s := newStand(t, rolestest.Options{})
	forced := func(r *pb.CompleteFilePRequest) { r.Options.ForcePersisted = new(true) }
	for _, p := range []string{"/f", "/new/dirs/f"} {
		_, err := s.write(begin(fileOf(s.create(p, pb.WritePType_ASYNC_THROUGH))), bytesAs([]byte("abc")))
		must(t, err)
		must(t, s.complete(p, 3, forced))
		if stored, err := os.ReadFile(filepath.Join(s.Root, p)); string(stored) != "abc" || !s.stat(p).GetPersisted() {
			t.Errorf("%s is %s, and the source has %q: %v", p, s.stat(p).GetPersistenceState(), stored, err)
		}
	}

	taken := s.create("/taken", pb.WritePType_ASYNC_THROUGH)
	s.put("taken", []byte("theirs"))
	_, err := s.write(begin(fileOf(taken)), bytesAs([]byte("abc")))
	want(t, "a name that the source has", err, codes.AlreadyExists, "already exists")

	// A worker makes this call before it has checked the writer's permissions.
	asked := s.create("/asked", pb.WritePType_ASYNC_THROUGH)
	_, err = s.Client().Destination(t.Context(), asked.GetMountId(), asked.GetUfsPath())
	must(t, err)
	if state := s.stat("/asked").GetPersistenceState(); state != asked.GetPersistenceState() {
		t.Errorf("asking for the destination made the file %s", state)
	}
	want(t, "a file without an upload", s.complete("/asked", 3, forced), codes.InvalidArgument, "has not received")
}

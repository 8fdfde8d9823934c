package wiretest

import (
	"testing"

	"goosefs/internal/client"
	"goosefs/internal/wire/pb"
	"goosefs/test/rolestest"
)

func TestChecksumLastsAsLongAsTheContents(t *testing.T) {
	s := newStand(t, rolestest.Options{})
	with := func(sum int64) func(*pb.CompleteFilePRequest) {
		return func(r *pb.CompleteFilePRequest) {
			r.Options.CrcType, r.Options.CrcValue = pb.ChecksumTypeProto_CHECKSUM_CRC32C.Enum(), &sum
		}
	}
	_, err := s.write(begin(fileOf(s.create("/f", pb.WritePType_THROUGH))), bytesAs([]byte("123456789")))
	must(t, err)
	must(t, s.complete("/f", 9, with(0xe3069283)))
	if s.complete("/f", 9, with(1)) == nil {
		t.Error("completed twice")
	}
	must(t, s.rename("/f", "/g"))
	if got := s.stat("/g").GetXattr(); len(got) != 2 || string(got["CrcType"]) != "\x02" || string(got["CrcValue"]) != "\xe3\x06\x92\x83" {
		t.Errorf("attributes %q", got)
	}
	s.put("g", []byte("other"))
	if info, err := s.Client().Stat(t.Context(), "/g", client.StatOptions{Sync: true}); err != nil || len(info.Xattr) > 0 {
		t.Errorf("other contents have the attributes %q: %v", info.Xattr, err)
	}
}

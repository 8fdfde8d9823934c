package roles

import (
	"os"
	"testing"
)

func TestWhomAHostVouchesFor(t *testing.T) {
	for uid, want := range map[int]string{0: "", os.Geteuid(): "", 1999999999: "1999999999"} {
		if got := vouchedName(uid); got != want {
			t.Errorf("user %d is %q, want %q", uid, got, want)
		}
	}
}

package enroll

import (
	"testing"
	"time"

	"goosefs/internal/pki"
)

func TestCertificateOfAWrongClock(t *testing.T) {
	token, _ := pki.ReadToken([]byte(pki.NewClusterToken()))
	now := time.Now()
	for off, refused := range map[time.Duration]bool{time.Minute: false, -time.Hour: false, time.Hour: true, -2 * pki.Life: true} {
		files, err := token.Found("m1", now.Add(off))
		if err != nil || (checkTimely(files, now) != nil) != refused {
			t.Errorf("with a master's clock off by %s: %v, %v", off, err, checkTimely(files, now))
		}
	}
	if create, _ := (&founder{first: true, since: now.Add(-time.Hour)}).decide(Answers{{State: Waiting}, {State: Untimely}}, now); create {
		t.Error("a second authority is created")
	}
}

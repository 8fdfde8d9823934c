package cosn

import (
	"net"
	"testing"

	"goosefs/test/costest"
	"goosefs/test/objecttest"
	"goosefs/test/ufstest"
)

func TestFaults(t *testing.T) {
	s := costest.Start(t)
	_, port, _ := net.SplitHostPort(s.Suffix)
	p := objecttest.Start(t, net.JoinHostPort("127.0.0.1", port))
	through := owners(s)
	through[suffix] = "cos.localhost:" + p.Port
	opt, err := configure("cosn://"+s.Bucket, through, nil)
	if err != nil {
		t.Fatal(err)
	}
	objecttest.Faults(t, opt, ufstest.Fixture{
		Put:    func(_ testing.TB, name string, data []byte) { s.Put(name, data) },
		Remove: func(_ testing.TB, name string) { s.Remove(name) },
	}, p)
}

package cosn

import (
	"testing"

	"goosefs/test/costest"
	"goosefs/test/ufstest"
	"goosefs/ufs/object"
)

// owners are the options of the owner of a test server's bucket.
func owners(s *costest.Server) map[string]string {
	return map[string]string{suffix: s.Suffix, https: "false", secretID: s.ID, secretKey: s.Secret, partSize: "1MB"}
}

func mount(t testing.TB, s *costest.Server, dir string) *object.UFS {
	t.Helper()
	u, err := New("cosn://"+s.Bucket+dir, owners(s), nil)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { u.Close() })
	return u
}

func fixture(t *testing.T, s *costest.Server) ufstest.Fixture {
	return ufstest.Fixture{
		UFS: mount(t, s, "/a set"), Modeless: true,
		Put:    func(_ testing.TB, name string, data []byte) { s.Put("a set/"+name, data) },
		Mkdir:  func(_ testing.TB, name string) { s.Put("a set/"+name+"/", nil) },
		Remove: func(_ testing.TB, name string) { s.Remove("a set/" + name) },
	}
}

func TestSuite(t *testing.T) {
	ufstest.Run(t, func(t *testing.T) ufstest.Fixture { return fixture(t, costest.Start(t)) })
}

func TestChanger(t *testing.T) {
	ufstest.RunChanger(t, func(t *testing.T) ufstest.Fixture {
		s := costest.Start(t)
		t.Cleanup(func() {
			if n := s.Uploads(); n != 0 {
				t.Errorf("%d uploads stay", n)
			}
		})
		return fixture(t, s)
	})
}

package mem_test

import (
	"testing"

	"goosefs/test/mem"
	"goosefs/test/ufstest"
)

func fixture(u *mem.UFS) ufstest.Fixture {
	return ufstest.Fixture{
		UFS:    u,
		Put:    func(_ testing.TB, name string, data []byte) { u.Put(name, data) },
		Mkdir:  func(_ testing.TB, name string) { u.MakeDir(name) },
		Remove: func(_ testing.TB, name string) { u.Delete(name) },
	}
}

func TestSuite(t *testing.T) {
	ufstest.Run(t, func(*testing.T) ufstest.Fixture { return fixture(mem.New()) })
}

func TestSuiteOfBuckets(t *testing.T) {
	ufstest.Run(t, func(*testing.T) ufstest.Fixture {
		u := mem.New()
		f := fixture(u)
		f.UFS = mem.Bucket{UFS: u}
		return f
	})
}

func TestCapacity(t *testing.T) {
	u := mem.New()
	u.Put("a/b", make([]byte, 1000))
	total, used, err := u.Capacity(t.Context())
	if err != nil || total != 1<<30 || used != 1000 {
		t.Errorf("total %d, used %d, %v", total, used, err)
	}
}

func TestChanger(t *testing.T) {
	ufstest.RunChanger(t, func(*testing.T) ufstest.Fixture { return fixture(mem.New()) })
}

func TestChangerOfBuckets(t *testing.T) {
	ufstest.RunChanger(t, func(t *testing.T) ufstest.Fixture {
		u := mem.New()
		t.Cleanup(func() {
			if n := u.Uploads(); n != 0 {
				t.Errorf("%d uploads stay", n)
			}
		})
		f := fixture(u)
		f.UFS = mem.Bucket{UFS: u}
		return f
	})
}

func TestChangerBehindFaults(t *testing.T) {
	ufstest.RunChanger(t, func(*testing.T) ufstest.Fixture {
		f := fixture(mem.New())
		f.UFS = ufstest.Faulty(f.UFS)
		return f
	})
}

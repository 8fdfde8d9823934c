package mem_test

import (
	"context"
	"testing"

	"goosefs/ufs"
	"goosefs/ufs/mem"
	"goosefs/ufs/ufstest"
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

// basic has only the calls that every kind has, and a Changer that is made of them.
type basic struct {
	ufs.UFS
	ufs.Changer
}

// moving can replace a file, and tell what a rename has made of a version.
type moving struct{ ufs.UFS }

func (m moving) Move(ctx context.Context, from, to string, v ufs.Version) (ufs.Info, error) {
	return m.UFS.(ufs.Changer).MoveFile(ctx, ufs.Object{Name: from, Version: v}, ufs.Object{Name: to})
}

func (m moving) Replace(ctx context.Context, from, to string, old ufs.Version) error {
	source, err := m.Stat(ctx, from)
	if err == nil {
		_, err = m.UFS.(ufs.Changer).MoveFile(ctx, ufs.Object{Name: from, Version: source.Version}, ufs.Object{Name: to, Version: old})
	}
	return err
}

func (m moving) Moved(ctx context.Context, to string, v ufs.Version) (ufs.Info, error) {
	return m.UFS.(ufs.Changer).Moved(ctx, to, v)
}

func TestChangerOfBasicCalls(t *testing.T) {
	ufstest.RunChanger(t, func(*testing.T) ufstest.Fixture {
		f := fixture(mem.New())
		f.Cannot = map[string]string{"RemoveDirs": "the basic calls do not show the hidden files of others", "UploadFollows": "an upload stays beside the name that it was begun for"}
		plain := moving{f.UFS}
		f.UFS = basic{plain, ufs.ChangerOf(plain)}
		return f
	})
}

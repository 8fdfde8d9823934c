package hdfs

import (
	"syscall"
	"testing"

	"goosefs/test/ufstest"

	"github.com/colinmarc/hdfs/v2"
)

func TestSuite(t *testing.T) {
	c := start(t)
	ufstest.Run(t, func(t *testing.T) ufstest.Fixture { return c.fixture(t) })
}

// The library offers what execute reaches for.
func TestExecute(t *testing.T) {
	c := start(t)
	f := c.fixture(t)
	u := f.UFS.(*UFS)
	f.Put(t, "a", []byte("a"))
	f.Put(t, "b", []byte("b"))
	err := u.ask(t.Context(), "rename", "a", func(client *hdfs.Client) error {
		_, err := execute(client, "rename2", map[string]any{"src": u.path("a"), "dst": u.path("b"), "overwriteDest": false})
		return err
	})
	ufstest.WantErrno(t, err, syscall.EEXIST)
	for _, call := range []func(client *hdfs.Client) error{
		func(client *hdfs.Client) error { _, err := execute(client, "noSuchMethod", nil); return err },
		func(client *hdfs.Client) error {
			_, err := execute(client, "rename2", map[string]any{"none": ""})
			return err
		},
	} {
		ufstest.WantErrno(t, u.ask(t.Context(), "call", "", call), syscall.ENOSYS)
	}
}

func TestChanger(t *testing.T) {
	c := start(t)
	ufstest.RunChanger(t, func(t *testing.T) ufstest.Fixture { return c.fixture(t) })
}

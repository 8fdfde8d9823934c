package client_test

import (
	"testing"

	"goosefs/roles/rolestest"
	"goosefs/test/leaks"
)

func TestMain(m *testing.M) {
	rolestest.UseSmallJournals()
	leaks.Main(m)
}

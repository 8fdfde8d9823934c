package master_test

import (
	"testing"

	"goosefs/test/leaks"
	"goosefs/test/rolestest"
)

func TestMain(m *testing.M) {
	rolestest.UseSmallJournals()
	leaks.Main(m)
}

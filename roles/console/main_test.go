package console

import (
	"testing"

	"goosefs/test/rolestest"
)

func TestMain(m *testing.M) {
	rolestest.UseSmallJournals()
	m.Run()
}

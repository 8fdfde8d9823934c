package console

import (
	"testing"

	"goosefs/roles/rolestest"
)

func TestMain(m *testing.M) {
	rolestest.UseSmallJournals()
	m.Run()
}

package shelltest

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/urfave/cli/v2"
)

func TestPlayTakesAProgram(t *testing.T) {
	path := filepath.Join(t.TempDir(), "transcript")
	if err := os.WriteFile(path, []byte("goosefs\nword\n----\n! no word\nexit 1\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	refuse := func(args []string) (*cli.App, []string) {
		return &cli.App{Action: func(c *cli.Context) error { return errors.New("no " + c.Args().First()) }}, args
	}
	Play(t, path, refuse, nil)
	Play(t, path, Program(refuse), nil)
	Play(t, path, func(words ...string) (string, string, int) { return Run(refuse, words...) }, nil)
}

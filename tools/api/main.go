// Api keeps the exported Go names of each release: it fails if a program that compiled against one would no longer compile. It also
// fails for a name that no release has, since the next one would freeze it.
//
//	api check RELEASES           compare the modules here with each record below RELEASES, by apidiff
//	api record FOLDER MODULE...  write the records of the modules, which are folders below the current one
//
// The record of the module in the folder M is RELEASES/COMMIT/M/api.txt. It is Go declarations without bodies, so the check needs no
// git history. RELEASES/api-accepted.txt lists the changes that are accepted, and RELEASES/api-added.txt the new names.
package main

import (
	"errors"
	"fmt"
	"os"
)

func main() {
	err := errors.New("usage: api check RELEASES | api record FOLDER MODULE [MODULE ...]")
	switch args := os.Args[1:]; {
	case len(args) == 2 && args[0] == "check":
		err = check(".", args[1])
	case len(args) > 2 && args[0] == "record":
		err = record(".", args[1], args[2:])
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

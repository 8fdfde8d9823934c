package mount

import (
	"fmt"
	"strings"
)

// Names of links to the program, by which mount(8) and umount(8) call it.
const (
	MountHelper   = "mount.goosefs"
	UnmountHelper = "umount.fuse.goosefs-fuse" // after the type in /proc/mounts
)

// HelperArguments turns the arguments of a helper into those of goosefs mount or goosefs umount. mount(8) and umount(8) write:
//
//	mount.goosefs SOURCE DIR [-sfnv] [-N namespace] [-o options] [-t type]
//	umount.fuse.goosefs-fuse DIR [-flnrv] [-N namespace] [-t type]
func HelperArguments(helper string, args []string) ([]string, error) {
	command, long := "mount", map[rune]string{'s': "--sloppy", 'f': "--fake", 'n': "", 'v': "", 'h': "--help"}
	if helper == UnmountHelper {
		command, long = "umount", map[rune]string{'l': "--lazy", 'f': "--force", 'n': "", 'r': "", 'v': "", 'h': "--help"}
	}
	flags, words := []string{command}, []string{"--"}
	for i := 0; i < len(args); i++ {
		switch arg := args[i]; {
		case arg == "-o" && i+1 < len(args):
			i++
			flags = append(flags, "-o", args[i])
		case arg == "-t" && i+1 < len(args):
			i++
		case strings.HasPrefix(arg, "--"):
			flags = append(flags, arg)
		case strings.HasPrefix(arg, "-"):
			for _, letter := range arg[1:] {
				flag, known := long[letter]
				if !known {
					return nil, fmt.Errorf("%s: -%c is not supported; see goosefs %s --help", helper, letter, command)
				}
				if flag != "" {
					flags = append(flags, flag)
				}
			}
		default:
			words = append(words, arg)
		}
	}
	return append(flags, words...), nil
}

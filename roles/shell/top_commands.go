package shell

import "github.com/urfave/cli/v2"

// topCommands are those that stand behind goosefs itself.
func topCommands(e env) (list []*cli.Command) {
	verbs := []verb{
		bootstrapConfVerb(), validateConfVerb(), validateEnvVerb(), logLevelVerb(), collectInfoVerb(), collectLogsVerb(),
		runTestsVerb("runTests"), runTestsVerb("runTest"), clearCacheVerb(), topVerb(), traceVerb(), statusVerb(), consoleVerb(),
	}
	for _, v := range append(verbs, legacyVerbs()...) {
		list = append(list, v.command(e, "goosefs"))
	}
	return append(list, fuseProgram(e))
}

package rediscopy

import (
	"regexp"
	"slices"
	"strings"

	"github.com/distcache/distcache/internal/protocol/missingcmd"
)

// moduleCommand matches the name of a module's command, such as json.set.
var moduleCommand = regexp.MustCompile(`^[a-z]{1,16}\.[a-z_]{1,32}$`)

// warnOfMissingCommands warns if a Redis source has executed data commands that a distcache target lacks. The copy
// itself succeeds, but the applications would fail after the switch.
func (j *Job) warnOfMissingCommands() error {
	if j.Warn == nil || !j.sourceAtStart.isRedis() || !j.targetAtStart.isDistcache() {
		return nil
	}
	stats, err := j.Source.info("commandstats")
	if err != nil {
		return err
	}
	if missing := missingCommands(stats); len(missing) > 0 {
		j.Warn("the source has executed commands that distcache does not implement: " + strings.Join(missing, ", ") +
			". Change the applications that send them before you switch.")
	}
	return nil
}

// missingCommands returns the sorted names of the data commands that distcache lacks, among those in a reply to INFO
// commandstats.
func missingCommands(stats info) (missing []string) {
	for field := range stats {
		name, isCommand := strings.CutPrefix(strings.ToLower(field), "cmdstat_")
		if isCommand && (missingcmd.IsNeeded(name) || moduleCommand.MatchString(name)) {
			missing = append(missing, strings.ToUpper(name))
		}
	}
	slices.Sort(missing)
	return missing
}

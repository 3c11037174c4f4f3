package docs

import (
	"regexp"
	"strings"
	"testing"
)

// TestServiceChecksNameTheDataDirectory checks the commands that validate a service's configuration file. Outside
// systemd, the default data directory is in the working directory, which the service's user may be unable to enter.
func TestServiceChecksNameTheDataDirectory(t *testing.T) {
	check := regexp.MustCompile("dc_server -check -config [^`\n]*")
	for _, page := range guides(t) {
		for _, command := range check.FindAllString(read(t, page), -1) {
			if !strings.Contains(command, " -data /") {
				t.Errorf("%s: %q lacks -data with an absolute path", page, command)
			}
		}
	}
}

package config

import (
	"bytes"
	"errors"
	"reflect"
	"regexp"
	"strings"
	"testing"
)

const templateStart = `# Configuration file for dc_tool. Each setting is shown commented out, with its default or a
# placeholder in capitals. To change a setting, remove the "#" before its name, and edit its value.
# Run "dc_tool -check -config FILE" to validate the file.


# Work

# how long to wait
#wait 2s

# the least
#least 0

# how many
#count 10

# how (slow|quick|both)
#mode slow


# Places

# where
#dir DIR
`

// TestTemplate checks that the configuration template printed by -settings changes no setting when it is loaded. The
// same must hold after uncommenting the lines that show a default.
func TestTemplate(t *testing.T) {
	_, set := newSettings()
	var out bytes.Buffer
	if _, err := set.Parse([]string{"-settings"}, &out); !errors.Is(err, ErrDone) {
		t.Fatal(err)
	}
	if !strings.HasPrefix(out.String(), templateStart) {
		t.Errorf("got\n%swant prefix\n%s", &out, templateStart)
	}
	want, _ := newSettings()
	active := regexp.MustCompile(`(?m)^#(\w[\w-]*($| [a-z0-9]))`).ReplaceAllString(out.String(), "$1")
	if !strings.Contains(active, "\nwait 2s\n") {
		t.Errorf("no setting was uncommented in\n%s", active)
	}
	for _, text := range []string{out.String(), active} {
		got, set := newSettings()
		if _, err := set.Parse([]string{"-config", writeFile(t, text)}, nil); err != nil {
			t.Error(err)
		}
		if !reflect.DeepEqual(got, want) || set.Given("wait") {
			t.Errorf("got %+v, want %+v", got, want)
		}
	}
}

// TestTemplateOmitsHostDefaults checks that the template shows a placeholder instead of a host-dependent default,
// because the file may be used on another machine.
func TestTemplateOmitsHostDefaults(t *testing.T) {
	host := "this-host"
	set := New("dc_tool", "")
	set.String(&host, "node", "NAME", "a name", "its name")
	set.MarkHostDependent("node")
	var out bytes.Buffer
	set.Template(&out)
	if !strings.HasSuffix(out.String(), "\n# its name\n#node NAME\n") {
		t.Errorf("got\n%s", &out)
	}
}

// TestActionFlags checks that an action flag such as -settings cannot be set in the environment or a configuration
// file.
func TestActionFlags(t *testing.T) {
	t.Setenv("DC_TOOL_SETTINGS", "yes")
	_, set := newSettings()
	if _, err := set.Parse(nil, nil); err != nil {
		t.Errorf("in the environment: %v", err)
	}
	if got := set.UnknownVariables(); !reflect.DeepEqual(got, []string{"DC_TOOL_SETTINGS"}) {
		t.Errorf("unknown variables: %q", got)
	}
	_, set = newSettings()
	if _, err := set.Parse([]string{"-config", writeFile(t, "settings\n")}, nil); err == nil ||
		!strings.Contains(err.Error(), `unknown setting "settings"`) {
		t.Errorf("in a file: %v", err)
	}
}

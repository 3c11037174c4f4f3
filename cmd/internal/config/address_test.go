package config

import (
	"fmt"
	"reflect"
	"strings"
	"testing"

	"github.com/distcache/distcache/wire"
)

func TestAddresses(t *testing.T) {
	tests := []struct {
		name string
		args []string
		env  string
		file string
		want []string
	}{
		{name: "repeated, a path as it is meant", args: []string{"-listen", "UNIX:/a, b", "-listen=IP:9001"},
			want: []string{"UNIX:/a, b", "IP:9001"}},
		{name: "with commas", args: []string{"-listen", "IP:a:9001,ip:b:9001, UNIX:/a,b,UNIX:/c"},
			want: []string{"IP:a:9001", "IP:b:9001", "UNIX:/a,b", "UNIX:/c"}},
		{name: "without a prefix", args: []string{"-listen", "a:1,[::1]:2 IP:b:3, :4,TLS:5"},
			want: []string{"IP:a:1", "IP:[::1]:2", "IP:b:3", "IP:4", "TLS:5"}},
		{name: "without a prefix, after a path", args: []string{"-listen", "UNIX:/a b:1,c,d:2, e:3"},
			want: []string{"UNIX:/a b:1,c", "IP:d:2", "IP:e:3"}},
		{name: "environment", env: "IP:9001, UNIX:/a\nUNIX:/b", want: []string{"IP:9001", "UNIX:/a", "UNIX:/b"}},
		{name: "file", file: "listen IP:9001,IP:9002\nlisten = UNIX:/a\n", want: []string{"IP:9001", "IP:9002",
			"UNIX:/a"}},
		{name: "only the first source counts", args: []string{"-listen", "IP:9001"}, env: "IP:9002",
			want: []string{"IP:9001"}},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			t.Setenv("DC_TOOL_LISTEN", test.env)
			args := test.args
			if test.file != "" {
				args = append(args, "-config", writeFile(t, test.file))
			}
			var list []wire.Address
			set := New("dc_tool", "")
			set.Addresses(&list, "listen", "where")
			set.File()
			if _, err := set.Parse(args, nil); err != nil {
				t.Fatal(err)
			}
			var got []string
			for _, a := range list {
				got = append(got, a.String())
			}
			if !reflect.DeepEqual(got, test.want) {
				t.Errorf("got %q, want %q", got, test.want)
			}
		})
	}
}

func TestAddressErrors(t *testing.T) {
	for _, text := range []string{"9001", "TCP:9001", "TSL:host:9001", "host:http", "/run/a:1", "::1:9001", ""} {
		var list []wire.Address
		set := New("dc_tool", "")
		set.Addresses(&list, "listen", "where")
		_, err := set.Parse([]string{"-listen", text}, nil)
		if want := fmt.Sprintf("-listen takes %s: address %q", addressSyntax, text); err == nil ||
			!strings.HasPrefix(err.Error(), want) {
			t.Errorf("%q: got %v, want %s", text, err, want)
		}
	}
}

func TestParseHostPort(t *testing.T) {
	for text, want := range map[string]string{ // an empty result means that parsing must fail
		"h:1": "h:1", "IP:h:1": "h:1", "ip:10.0.0.1:1": "10.0.0.1:1", "IP:[::1]:1": "[::1]:1", "[::1]:1": "[::1]:1",
		":1": ":1", "IP:1": ":1", "IP::1": ":1", "tls:1": "tls:1", "ip:1": "ip:1",
		"TLS:h:1": "", "UNIX:/a": "", "IP:h": "", "IP:h:0": "", "IP:IP:h:1": "", "IP": "",
	} {
		if got, err := ParseHostPort(text, true); got != want || (err != nil) != (want == "") {
			t.Errorf("ParseHostPort(%q) = %q, %v, want %q", text, got, err, want)
		}
	}
}

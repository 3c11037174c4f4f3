package config

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/distcache/distcache/wire"
)

const addressSyntax = "an address such as 127.0.0.1:9001, IP:9001, TLS:host:9001 or UNIX:/path"

// ParseAddress parses the value of an address flag. It accepts the forms of [wire.ParseAddress], and HOST:PORT as an
// abbreviation of IP:HOST:PORT.
func ParseAddress(text string) (wire.Address, error) {
	if isHostPort(text) {
		text = "IP:" + text
	}
	return wire.ParseAddress(text)
}

// isHostPort reports whether text has the form HOST:PORT, with no prefix such as IP:. It returns false for text like
// TCP:9001. The user then gets an error about an invalid prefix, not a failed DNS lookup of a host named TCP.
func isHostPort(text string) bool {
	host, port, err := net.SplitHostPort(text)
	if err != nil {
		return false
	}
	isNumericPort := port != "" && strings.Trim(port, "0123456789") == ""
	looksLikePrefix := isPrefix(host) || slices.Contains([]string{"TCP", "UDP", "SSL"}, strings.ToUpper(host))
	return isNumericPort && !looksLikePrefix && !strings.Contains(host, "/")
}

// isPrefix reports whether word is one of [wire.AddressPrefixes], ignoring case.
func isPrefix(word string) bool {
	return slices.ContainsFunc(wire.AddressPrefixes(), func(p string) bool { return strings.EqualFold(p, word) })
}

// ParseHostPort parses HOST:PORT or IP:HOST:PORT and returns HOST:PORT. An IPv6 address must be in brackets. If
// optionalHost is true, it also accepts :PORT and IP:PORT, which mean all interfaces.
func ParseHostPort(text string, optionalHost bool) (string, error) {
	hostPort := text
	switch prefix, rest, _ := strings.Cut(text, ":"); {
	case strings.EqualFold(prefix, "IP") && strings.Contains(rest, ":"):
		hostPort = rest
	case prefix == "IP":
		hostPort = ":" + rest
	case isPrefix(prefix) && strings.ContainsAny(rest, ":/"):
		return "", fmt.Errorf("%q: the only prefix allowed here is IP:, as in IP:10.0.0.1:7001", text)
	}
	host, port, err := net.SplitHostPort(hostPort)
	if err != nil {
		if addr, ok := errors.AsType[*net.AddrError](err); ok {
			return "", fmt.Errorf("%q: %s", text, addr.Err)
		}
		return "", err
	}
	if n, err := strconv.ParseUint(port, 10, 16); err != nil || n == 0 {
		return "", fmt.Errorf("%q: the port must be a number from 1 to 65535", text)
	}
	if host == "" && !optionalHost {
		return "", fmt.Errorf("%q names no host", text)
	}
	if strings.ContainsAny(host, " \t,=/@") {
		return "", fmt.Errorf("%q is not a valid host name or IP address", host)
	}
	if _, err := netip.ParseAddr(host); err != nil && strings.Contains(host, ":") {
		return "", fmt.Errorf("%q is not an IPv6 address", host)
	}
	return hostPort, nil
}

// Addresses adds a repeatable flag that appends addresses to *p. The aliases are other names for the flag.
//
// One value may list several addresses, separated by commas or white space. A socket path may contain those characters
// if it is quoted or given on the command line. In such a path, they act as separators only if another address follows.
func (s *Set) Addresses(p *[]wire.Address, name, usage string, aliases ...string) {
	var from source // from records whether the addresses in *p came from the command line, the environment or the file.
	add := func(text string) (err error) {
		// Ignore this value if a source with higher precedence has already set the flag under another of its names.
		if len(*p) > 0 && from != s.source {
			return nil
		}
		from = s.source
		*p, err = appendAddresses(*p, text)
		return err
	}
	s.Func(name, "ADDR", addressSyntax, "", usage, add)
	for _, alias := range aliases {
		s.Func(alias, "ADDR", addressSyntax, "", "alias for -"+name, add)
	}
	for _, each := range append(aliases, name) {
		s.flags[each].isList = true
	}
}

// nextAddress matches a comma or white space followed by an address prefix such as "IP:".
var nextAddress = regexp.MustCompile(`(?i)[,\s]\s*(?:` + strings.Join(wire.AddressPrefixes(), "|") + `):`)

// splitAddresses splits a list of addresses into the individual addresses.
func splitAddresses(text string) (words []string) {
	for {
		at := nextAddress.FindStringIndex(text)
		if at == nil {
			return append(words, splitUnprefixed(text)...)
		}
		words = append(words, splitUnprefixed(text[:at[0]])...)
		text = strings.TrimSpace(text[at[0]+1:])
	}
}

// splitUnprefixed splits a list of addresses in which only the first may have a prefix such as UNIX:. The others have
// the form HOST:PORT. A Unix socket path may contain commas and spaces, so the path ends only at a comma that is
// followed by HOST:PORT.
func splitUnprefixed(text string) []string {
	if prefix, _, _ := strings.Cut(text, ":"); !strings.EqualFold(prefix, "UNIX") {
		if words := Words(text); len(words) > 0 {
			return words
		}
		return []string{text}
	}
	if i := strings.LastIndexByte(text, ','); i >= 0 {
		if last := strings.TrimSpace(text[i+1:]); isHostPort(last) {
			return append(splitUnprefixed(text[:i]), last)
		}
	}
	return []string{text}
}

// Alternatives adds a flag that takes a list of addresses, separated by commas or white space. If the flag is repeated,
// the later list replaces the earlier list. The parameter deflt is only shown in the help: *p stays empty if the flag
// is not given.
func (s *Set) Alternatives(p *[]wire.Address, deflt, name, usage string) {
	s.Func(name, "ADDR", addressSyntax, deflt, usage, func(text string) (err error) {
		*p, err = appendAddresses(nil, text)
		return err
	})
}

// appendAddresses parses the addresses in text and appends them to list.
func appendAddresses(list []wire.Address, text string) ([]wire.Address, error) {
	for _, word := range splitAddresses(text) {
		a, err := ParseAddress(word)
		if err != nil {
			return list, err
		}
		list = append(list, a)
	}
	return list, nil
}

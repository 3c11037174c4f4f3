package main

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
)

// withProxies returns entrants with one entry for each value of -proxies in place of each entrant that uses dc_client.
// These entries share their servers.
func (o *options) withProxies(entrants []entrant) (list []entrant) {
	for _, e := range entrants {
		if !e.proxied {
			list = append(list, e)
			continue
		}
		for _, n := range o.proxies {
			v := e
			if v.proxies = n; n > 1 {
				v.name = fmt.Sprintf("%s-x%d", e.name, n)
				v.about = strings.Replace(e.about, "one dc_client", fmt.Sprint(n, " dc_client"), 1)
			}
			list = append(list, v)
		}
	}
	return list
}

// withVariants returns entrants with the variants of distcache that the flags -baseline, -few, -rules and -auth ask
// for. A variant has its own server processes, and the report compares the original with it.
func (o *options) withVariants(entrants []entrant) ([]entrant, error) {
	var list []entrant
	for _, e := range entrants {
		var variants []entrant
		if e.ours() && o.baseline != "" {
			path, err := exec.LookPath(filepath.Join(o.baseline, e.program))
			if err != nil {
				return nil, fmt.Errorf("-baseline: %w", err)
			}
			v := e.variant("base", "the build in "+o.baseline)
			v.path = path
			variants = append(variants, v)
		}
		if e.ours() && o.few > 0 {
			v := e.variant("few", fmt.Sprintf("%d sessions preloaded", o.few))
			v.sessions = int(o.few)
			variants = append(variants, v)
		}
		if e.ours() && o.rules > 0 {
			v := e.variant("rules", fmt.Sprintf("%d access rules, one of which restricts the workers", o.rules))
			v.rules = int(o.rules)
			variants = append(variants, v)
		}
		if e.ours() && o.auth && e.speaks.flag == redisProtocol.flag {
			v := e.variant("auth", "on -redis-auth, with a password of the cluster")
			v.speaks.password = workerPassword
			variants = append(variants, v)
		}
		for _, v := range variants {
			e.comparedWith = append(slices.Clone(e.comparedWith), v.name)
		}
		list = append(append(list, e), variants...)
	}
	return list, nil
}

// variant returns a copy of e whose name and group end in suffix. The text about is added to its description.
func (e entrant) variant(suffix, about string) entrant {
	e.name, e.about = e.name+"-"+suffix, e.about+"; "+about
	if e.group != "" {
		e.group += "-" + suffix
	}
	return e
}

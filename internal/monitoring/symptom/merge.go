package symptom

import (
	"fmt"
	"slices"
	"strings"
)

// maxNamedProxies limits the number of proxies that one warning names.
const maxNamedProxies = 3

// mergeProxies returns list, which is sorted, with a single entry for each symptom that several proxies have reported.
// The entry's Proxy field lists those proxies. A site's web servers run the same application, so their common symptom
// would otherwise crowd out all others.
func mergeProxies(list []Symptom) (merged []Symptom) {
	proxiesWith := make(map[Symptom][]string)
	for _, s := range list {
		if s.Proxy == "" {
			merged = append(merged, s)
			continue
		}
		common := s.withoutOrigin()
		if proxiesWith[common] == nil {
			merged = append(merged, s)
		}
		proxiesWith[common] = append(proxiesWith[common], s.Proxy)
	}
	for i, s := range merged {
		if s.Proxy != "" {
			merged[i].Proxy = listProxies(proxiesWith[s.withoutOrigin()])
		}
	}
	return merged
}

// withoutOrigin returns s without the fields that only say where it was seen.
func (s Symptom) withoutOrigin() Symptom {
	s.Proxy = ""
	if s.Cause != Certificate && s.Cause != OldPassword { // The client of these causes is not just an example.
		s.Client = ""
	}
	return s
}

// listProxies returns a phrase such as "a, proxy b, proxy c and 7 more" for the sorted names. It follows the word
// "proxy", which it repeats so that a search for one proxy also finds a merged warning.
func listProxies(names []string) string {
	names = slices.Compact(names)
	list := strings.Join(names[:min(len(names), maxNamedProxies)], ", proxy ")
	if len(names) > maxNamedProxies {
		list += fmt.Sprintf(" and %d more", len(names)-maxNamedProxies)
	}
	return list
}

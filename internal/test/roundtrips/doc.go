// Package roundtrips tests how many network round trips a site's requests take through a proxy, and that the shortcuts
// behind these numbers are safe. Its tests run on the fake clock, so the load of the machine changes no result.
package roundtrips

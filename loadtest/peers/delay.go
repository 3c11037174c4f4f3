package main

import (
	"time"

	"github.com/distcache/distcache/internal/app/config"
)

const maxDelay = 100 * time.Millisecond

// delayFlag adds the flag -delay, which sets the round-trip time of a network.
func delayFlag(set *config.Set, p *time.Duration) {
	set.Func("delay", "DURATION", "a duration from 0 to "+maxDelay.String()+", such as 2ms", p.String(),
		"round-trip time to add to every connection to a server; proxies count as local to their clients",
		func(text string) (err error) {
			if *p, err = config.ParseDuration(text); err == nil && (*p < 0 || *p > maxDelay) {
				err = config.ErrInvalidValue
			}
			return err
		})
}

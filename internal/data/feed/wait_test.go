package feed

import (
	"testing"
	"testing/synctest"
)

// TestNoWaitIfReadWouldReport checks that a watcher does not wait if it already has an event or an error to fetch.
func TestNoWaitIfReadWouldReport(t *testing.T) {
	for name, prepare := range map[string]func(*Ring){
		"an event":      func(r *Ring) { commit(r, 2, "key") },
		"missed events": func(r *Ring) { r.Reset(9, stampOf(9)) },
	} {
		synctest.Test(t, func(t *testing.T) {
			r := newRing(t, minRingBytes)
			prepare(r)
			go r.Wait(t.Context(), endOf(1), everything)
			if synctest.Wait(); r.Stats().Waiting != 0 {
				t.Errorf("the watcher waits although Read would report %s", name)
			}
		})
	}
}

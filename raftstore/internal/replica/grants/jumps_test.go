package grants

import (
	"testing"
	"time"

	"github.com/distcache/distcache/internal/routing/lease"
)

const hour = uint64(time.Hour / time.Millisecond)

func TestLogTimeJumpsAfterTheLeases(t *testing.T) {
	run(t, func(f *fixture) {
		if small, large := f.table.MayStamp(logTime+400), f.table.MayStamp(logTime+800); !small || large {
			f.Errorf("MayStamp = %v and %v, want only the small jump to be allowed", small, large)
		}
		time.Sleep(lease.LeaderDuration - time.Millisecond)
		if got := f.poll(0).Time; got < logTime+800 || f.table.MayStamp(got) || !f.table.HasPendingJump() {
			f.Errorf("a new lease has the log time %d; want the jump to be announced, but not yet allowed", got)
		}
		time.Sleep(time.Millisecond)
		stamp := logTime + 800 + uint64(lease.LeaderDuration.Milliseconds())
		if !f.table.MayStamp(stamp) || f.table.HasPendingJump() || !f.table.MayStamp(stamp+1) {
			f.Error("the jump is refused after the end of the earlier lease")
		}
	})
}

func TestWithdrawnJumpIsAnnouncedAgain(t *testing.T) {
	run(t, func(f *fixture) {
		f.table.MayStamp(logTime + hour)
		time.Sleep(time.Second)
		f.table.MayStamp(logTime + 1000)
		if got := f.poll(0).Time; got != logTime+1000 || f.table.MayStamp(logTime+hour) {
			f.Errorf("a new lease has the log time %d; want the jump to be taken back, and refused again", got)
		}
	})
}

func TestLogTimeJumpsAtOnceWithoutLeases(t *testing.T) {
	run(t, func(f *fixture) {
		if f.table.Serve(2, logTime, 0); !f.table.MayStamp(logTime + hour) {
			f.Error("a cluster without cached databases postpones a jump")
		}
		if f.table.Serve(3, logTime, cached); f.table.MayStamp(logTime + hour) {
			f.Error("the log time jumps during the leases of the old term")
		}
	})
}

package keyspace

import (
	"context"
	"fmt"
	"time"

	"github.com/distcache/distcache/internal/core/resend"
	"github.com/distcache/distcache/internal/core/serve"
	"github.com/distcache/distcache/wire"
)

// This file lets commands outlast an outage of the store. When the store does not respond, a command is in one of two
// states (invariant 6 in doc.go):
//
//   - No write was sent. The command fails with ErrNotExecuted, and may be executed again from the start.
//   - A write was sent. The command is never executed again. Instead the store resends the write with its request ID,
//     for as long as one of the commands in that commit waits for the outcome (package resend).

// ErrNotExecuted means that the store did not respond, and that the command has had no effect. It wraps
// [wire.Disconnected], so callers that do not ask for it treat the outcome as unknown.
var ErrNotExecuted = fmt.Errorf("the command was not executed: %w", wire.Disconnected)

// A Postponable is a [Command] that may wait for a store that does not respond.
type Postponable interface {
	// MaxWait returns for how long the command may wait. The result is 0 if the command must be answered within its
	// timeout.
	MaxWait() time.Duration
	// NotExecuted reports whether the command has failed because the store did not respond, and has had no effect.
	NotExecuted() bool
	// AwaitStore is called if NotExecuted returns true. It blocks until the command should be executed again, and then
	// returns true. If it returns false, the command fails.
	AwaitStore() bool
	// KeepResending is [resend.Write].While for the command's write. It is not called if MaxWait returns 0.
	KeepResending() bool
}

// postponable returns the job's command as a Postponable, or nil if it is not one.
func (j *job[T, O]) postponable() Postponable {
	p, _ := any(O(&j.cmd)).(Postponable)
	return p
}

// allowOvertime delays the failure response of a Postponable. Even a command that does not wait gets a tenth of the
// timeout, in which the store can report whether the command's write was sent.
func (j *job[T, O]) allowOvertime(c *serve.Conn) {
	if p := j.postponable(); p != nil {
		j.timeout = c.Timeout()
		j.Overtime, j.Renews = j.timeout/10+p.MaxWait(), p.MaxWait() > 0
	}
}

// keepResending returns the condition under which the commit that jobs share is resent, or nil if it is not resent.
func keepResending[T any, O interface {
	*T
	Command
}](jobs ...*job[T, O]) func() bool {
	if !jobs[0].Renews {
		return nil
	}
	return func() (wanted bool) {
		for _, j := range jobs {
			wanted = j.Renews && j.postponable().KeepResending() || wanted
		}
		return wanted
	}
}

// Resend implements [resend.Carrier].
func (j *job[T, O]) Resend() *resend.Write { return j.write }

// postpone reports whether the job's command has failed without effect. If so, it arranges for the command to wait for
// the store, and then to be executed again or finished. The caller must no longer use the job.
func (j *job[T, O]) postpone() bool {
	p := j.postponable()
	if p == nil || !p.NotExecuted() {
		return false
	}
	O(&j.cmd).Free()
	j.Postpone(func() bool {
		if p.AwaitStore() {
			return true
		}
		if O(&j.cmd).Writes() {
			j.FailFollowers()
		}
		return false
	})
	return true
}

type resendKey struct{}

// ResendWhile returns a context with which [Engine.Do] has a commit of unknown outcome resent while wanted returns
// true, even after ctx is done. Each resend may take up to timeout. If wanted is nil, ResendWhile returns ctx.
func ResendWhile(ctx context.Context, timeout time.Duration, wanted func() bool) context.Context {
	if wanted == nil {
		return ctx
	}
	return context.WithValue(ctx, resendKey{}, &resend.Write{While: wanted, Timeout: timeout})
}

// newWrite returns the resend.Write for the commit of txns. The commit is resent while any of txns wants that.
func newWrite(txns []*Txn) *resend.Write {
	all, members := new(resend.Write), []*resend.Write(nil)
	for _, txn := range txns {
		if w, ok := txn.ctx.Value(resendKey{}).(*resend.Write); ok {
			members, all.Timeout = append(members, w), w.Timeout
		}
	}
	if members != nil {
		all.While = func() (wanted bool) {
			for _, w := range members {
				wanted = w.Wanted() || wanted
			}
			return wanted
		}
	}
	return all
}

// failure returns the error for the transactions of a batch that has failed with err.
func (b *batch) failure(err error) error {
	if !b.inDoubt && resend.NoResponse(err) {
		return ErrNotExecuted
	}
	return err
}

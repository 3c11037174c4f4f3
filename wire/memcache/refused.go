package memcache

import "github.com/distcache/distcache/wire/store"

// This file tells package keyspace how to retry the commands of a pipeline that a full store has refused.

// MayAdd implements [keyspace.Command].
func (o *op) MayAdd() bool {
	switch o.command {
	case Get, GetAndTouch, Touch, Delete:
		return o.create
	}
	return true
}

// Refused implements [keyspace.Command].
func (o *op) Refused() bool { return o.outcome.err == store.ErrFull }

package rediscopy

import (
	"testing"

	"github.com/distcache/distcache/internal/test/testutil"
)

func TestCompareFindsEachDifference(t *testing.T) {
	const data = `SET text a; SET login a EX 5000; RPUSH list a b; SADD set a b; HSET hash a b; ZADD sorted 1 a;
		XADD stream 1-1 a b; XGROUP CREATE stream workers 0; XREADGROUP GROUP workers one STREAMS stream >`
	for change, want := range map[string][]refusal{
		"SREM set a; SADD set a":                   nil,
		"DEL text":                                 {errMissing},
		"DEL login":                                {errMissing},
		"RENAME text other":                        {errMissing, errOnlyInTarget},
		"SELECT 9; SET other a":                    {errOnlyInTarget},
		"PERSIST login":                            {errOtherTTL},
		"EXPIRE login 4000":                        {errOtherTTL},
		"EXPIRE login 6000":                        {errOtherTTL},
		"EXPIRE text 4000":                         {errOtherTTL},
		"SET text b":                               {errOtherValue},
		"DC.SET text 0 a 1":                        {errOtherFlags},
		"DEL text; SADD text a":                    {errOtherValue},
		"LMOVE list list LEFT RIGHT":               {errOtherValue},
		"SREM set a":                               {errOtherValue},
		"HSET hash a c":                            {errOtherValue},
		"ZADD sorted 1.000000001 a":                {errOtherValue},
		"XDEL stream 1-1":                          {errOtherValue},
		"XSETID stream 2-1":                        {errOtherValue},
		"XACK stream workers 1-1":                  {errOtherValue},
		"XGROUP SETID stream workers 0":            {errOtherValue},
		"XGROUP CREATECONSUMER stream workers two": {errOtherValue},
		"FUNCTION DELETE greetings":                {errMissing},
	} {
		testutil.RunBubble(t, change, func(t *testing.T) {
			job := Job{Source: startDistcache(t), Target: startDistcache(t)}
			execute(t, job.Source, data)
			mustDo(t, job.Source, command{"FUNCTION", "LOAD", library})
			expectProblems(t, job.Copy)
			execute(t, job.Target, "SELECT 0;"+change)
			expectProblems(t, job.Compare, want...)
		})
	}
}

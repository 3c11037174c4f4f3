package main

const (
	limiterClients   = 8
	scriptsPerClient = 10
)

// bucketScript is a token bucket for 100 requests per second. It returns "back" if the time is earlier than in the call
// before. A bucket then counts the same interval twice, and admits too many requests.
const bucketScript = `
local time = redis.call('time')
local now = time[1] * 1e6 + time[2]
local bucket = redis.call('hmget', KEYS[1], 'time', 'tokens')
local last = tonumber(bucket[1]) or now
local tokens = math.min(100, (tonumber(bucket[2]) or 100) + math.max(now - last, 0) / 1e4)
local admitted = tokens >= 1
if admitted then tokens = tokens - 1 end
redis.call('hset', KEYS[1], 'time', string.format('%.0f', now), 'tokens', string.format('%07.3f', tokens))
redis.call('expire', KEYS[1], 600)
if now < last then return 'back' end
return admitted and 'admitted' or 'limited'`

// limitRate lets concurrent clients share one token bucket.
func (s *site) limitRate() {
	s.add(timeWentBack, 0)
	s.meterLog(scriptLogBytes, func() {
		concurrently(limiterClients, func(i int) {
			c := s.connect(limiterDB, i)
			for range scriptsPerClient {
				r := c.write(scriptsRefused, operation{{"EVAL", bucketScript, "1", "bucket"}})[0]
				if r.reply == "back" {
					s.add(timeWentBack, 1)
				}
			}
		})
	})
}

package hot

// A Cost is the work of Redis commands that their number does not show.
type Cost struct {
	Bytes int64 `json:"bytes"` // of the arguments and the replies
	// ScriptMicros is the run time of scripts and functions, in microseconds. It includes their short waits.
	ScriptMicros int64 `json:"script_micros"`
}

func (c Cost) and(other Cost) Cost {
	return Cost{Bytes: c.Bytes + other.Bytes, ScriptMicros: c.ScriptMicros + other.ScriptMicros}
}

func (c Cost) without(part Cost) Cost {
	return Cost{Bytes: c.Bytes - part.Bytes, ScriptMicros: c.ScriptMicros - part.ScriptMicros}
}

// isPartOf reports whether c could be a part of total.
func (c Cost) isPartOf(total Cost) bool {
	return min(c.Bytes, c.ScriptMicros) >= 0 && c.Bytes <= total.Bytes && c.ScriptMicros <= total.ScriptMicros
}

// These rough rates convert requests and bytes to CPU time. They only decide the order of the applications.
const microsPerRequest, bytesPerMicro = 20, 256

// weight estimates the CPU time that a has used, in microseconds. An application whose requests are all refused may
// have no others.
func (a Application) weight() int64 {
	return microsPerRequest*max(a.Requests, a.Refusals) + a.Bytes/bytesPerMicro + a.ScriptMicros
}

// NoteCost adds the cost of a command for database db that has just finished. application may be empty.
func (c *Counter) NoteCost(application string, db uint8, cost Cost) {
	for _, s := range c.running() {
		s.mu.Lock()
		if s.covers(db) {
			s.addCost(application, cost)
		}
		s.mu.Unlock()
	}
}

// addCost is NoteCost for one sample. The caller holds s.mu.
func (s *sample) addCost(application string, cost Cost) {
	s.totalCost = s.totalCost.and(cost)
	before, isKnown := s.costs[application]
	hasRoom := isKnown || len(s.costs) < maxEntries
	if application != "" && hasRoom {
		s.costs[application] = before.and(cost)
	}
}

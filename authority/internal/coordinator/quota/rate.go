package quota

import "time"

// buckets are token buckets. Each is kept as the monotonic time at which it is full again, so a
// missing one is full.
type buckets map[string]time.Duration

func (r Rule) tokenInterval() time.Duration { return time.Duration(float64(time.Second) / *r.Rate) }

// timeUntilToken returns how long it takes until the bucket has a token; 0: it has one.
func (b buckets) timeUntilToken(name string, r Rule, now time.Duration) time.Duration {
	fullAt, used := b[name]
	if r.Rate == nil || !used {
		return 0
	}
	return max(fullAt-now-time.Duration(r.burst()-1)*r.tokenInterval(), 0)
}

func (b buckets) takeToken(name string, r Rule, now time.Duration) {
	if r.Rate != nil {
		b[name] = max(b[name], now) + r.tokenInterval()
	}
}

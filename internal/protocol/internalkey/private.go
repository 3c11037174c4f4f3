package internalkey

import "strings"

// These prefixes start the names that belong to an access rule with private channels; see package access. The rule's
// pattern and a zero byte follow.
const (
	// PrivateChannelPrefix starts the stored name of a private channel, which ends with the name that clients use.
	PrivateChannelPrefix = Prefix + "private\x00"
	// PrivateSubscribersPrefix takes the place of SubscribersPrefix for the subscribers of such a rule.
	PrivateSubscribersPrefix = Prefix + "private-subscribers\x00"
)

// PrivateChannels returns the start of the stored names of the private channels of a rule, given its pattern.
func PrivateChannels(rule string) string { return PrivateChannelPrefix + rule + "\x00" }

// PrivateSubscribers returns the start of the keys of the records that count the subscribers of a rule with private
// channels, given its pattern.
func PrivateSubscribers(rule string) string { return PrivateSubscribersPrefix + rule + "\x00" }

// CutPrivateChannel splits the stored name of a private channel into the pattern of its rule and the name that clients
// use. ok is false if stored is any other name.
func CutPrivateChannel(stored string) (rule, channel string, ok bool) {
	return cutRule(stored, PrivateChannelPrefix)
}

// RuleOfSubscribers returns the pattern of the rule in a key that starts with a result of [PrivateSubscribers]. ok is
// false for any other key.
func RuleOfSubscribers(key string) (rule string, ok bool) {
	rule, _, ok = cutRule(key, PrivateSubscribersPrefix)
	return rule, ok
}

func cutRule(name, prefix string) (rule, rest string, ok bool) {
	if rest, ok = strings.CutPrefix(name, prefix); !ok {
		return "", "", false
	}
	return strings.Cut(rest, "\x00")
}

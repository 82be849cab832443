package command

import "strings"

// HistoryPrefix begins the name of a history, which keeps the messages that have left the address named by the rest.
const HistoryPrefix = "$history."

// historyPerms are the permissions that a history takes from its address. Nobody has the others.
const historyPerms = PermBrowse | PermView | PermManage

// HistoryName returns the name of an address's history.
func HistoryName(address string) string { return HistoryPrefix + address }

// CutHistory is the inverse of HistoryName. For any other name it returns that name and false.
func CutHistory(name string) (address string, ok bool) { return strings.CutPrefix(name, HistoryPrefix) }

// BrowsesHistoryOf reports whether a grant whose pattern begins with HistoryPrefix gives browse on the history of an
// address. No built-in role has one, and no wildcard stands for the prefix.
func (p *Permit) BrowsesHistoryOf(address string) bool {
	return p.allows(PermBrowse, address, func(grant, address string) bool {
		pattern, isHistory := CutHistory(grant)
		return isHistory && grantCovers(pattern, address)
	})
}

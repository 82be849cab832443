package diagnose

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"slices"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
)

// sites has the IDs of members by the name of their site. A site's members must reach each other to elect a leader.
type sites map[string][]uint64

// membersUp returns those of either the standbys or the other members that the log calls up, and a note that names the
// rest. The members that are no standbys count as one site, because a switchover has voters in two.
func membersUp(cluster *adminapi.Cluster, standbys bool) (up sites, down string) {
	up = sites{}
	for i := range cluster.Members {
		switch m := &cluster.Members[i]; {
		case (m.Role == adminapi.RoleStandby) != standbys:
		case !m.Up:
			down += "; " + cluster.Names().Of(m.Node) + " is down"
		case standbys:
			up[m.Site] = append(up[m.Site], m.Node)
		default:
			up[""] = append(up[""], m.Node)
		}
	}
	return up, down
}

// checkLinks returns a sentence for each broken link within a site, and a description of those that it cannot check.
func checkLinks(cluster *adminapi.Cluster, answers []adminapi.Resources, up sites) (faults, unchecked []string) {
	links := adminapi.PeerLinksOf(answers)
	names := cluster.Names()
	for _, site := range slices.Sorted(maps.Keys(up)) {
		faults = append(faults, links.Faults(up[site], names)...)
		if text := links.Unchecked(up[site], names); text != "" {
			unchecked = append(unchecked, text)
		}
	}
	return faults, unchecked
}

// linksNote is checkLinks for the end of a check's result line.
func linksNote(cluster *adminapi.Cluster, answers []adminapi.Resources, up sites) (broken bool, note string) {
	faults, unchecked := checkLinks(cluster, answers, up)
	for _, fault := range faults {
		note += "; " + fault
	}
	for _, text := range unchecked {
		note += "; not checked: " + text
	}
	return len(faults) > 0, note
}

// withMissingPeers adds the members that the node cannot reach to the error of a request that needed a majority.
func withMissingPeers(ctx context.Context, from adminapi.Source, err error) error {
	if adminapi.StatusOf(err) != http.StatusServiceUnavailable {
		return err
	}
	st, _ := adminapi.GetStatus().Do(ctx, from) // err says enough without it
	if missing := st.Missing(); missing != "" {
		return fmt.Errorf("%w; %s", err, missing)
	}
	return err
}

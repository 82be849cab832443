package admin

import (
	"encoding/json"
	"net/http"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/broker/state"
)

// InspectionList is as [ResourcesList], but also asks for an [Inspection].
const InspectionList = "inspection"

// EncodeResources returns a node's response to another node's [Config.PeerActivity] for [ResourcesList].
func EncodeResources(own adminapi.Resources) []byte {
	return encode(activity{Resources: []adminapi.Resources{own}})
}

// DecodeResources reads what EncodeResources has written. The response of an old release gives no item.
func DecodeResources(text []byte) ([]adminapi.Resources, error) {
	var x activity
	err := json.Unmarshal(text, &x)
	return x.Resources, err
}

// listResources does not ask members that are known to be down, because a frozen one would delay every answer.
func (a *api) listResources(w http.ResponseWriter, r *http.Request) error {
	own, down := a.Node.Status(), []adminapi.Unreachable{}
	known := own.Leader != 0 && own.Safety != "off" // otherwise Up is unreliable
	list := adminapi.ResourcesList
	if r.URL.Query().Get("inspect") == "true" {
		list = InspectionList
	}
	parts, missing, err := a.askMembers(r.Context(), list, func(m *state.MemberInfo) bool {
		if m.StandsBy() && r.URL.Query().Get("standbys") == "false" {
			return false
		}
		ask := m.Up || !known || uint64(m.ID) == own.Node
		if !ask {
			down = append(down, adminapi.Unreachable{Node: uint64(m.ID), Name: m.Name, Error: "it is down"})
		}
		return ask
	})
	if err != nil {
		return unavailable(err)
	}
	var all []adminapi.Resources
	for _, x := range parts {
		all = append(all, x.Resources...)
	}
	return writePageWith(w, r, adminapi.ResourcesList, "node", all, object{"unreachable": append(missing, down...)})
}

package node

import (
	"net"
	"slices"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/config"
)

// setup collects the facts for "oncemq check production".
func (n *Node) setup() *adminapi.Setup {
	cfg := &n.opts.Config
	status := n.view.Status()
	own := n.addresses()
	s := &adminapi.Setup{
		MachineMemory: uint64(machineMemory()),
		SyncSeconds:   n.opts.process.metrics.MedianSync().Seconds(),
		Certificates:  status.Certificates,
		ClockAlarms:   clockAlarms(n.replica.Status().Clock),
		Unadvertised:  trueKeys(map[string]bool{"advertise": isPort(own.AMQP), "advertise-tls": isPort(own.AMQPS)}),
		Insecure: trueKeys(map[string]bool{
			"dev":                  cfg.Dev && !cfg.InsecureDev,
			config.InsecureFlag:    cfg.Insecure && !cfg.InsecureDev,
			config.InsecureDevFlag: cfg.InsecureDev,
			"safety":               status.Safety == "off",
		}),
	}
	s.OtherAlarms = slices.DeleteFunc(status.Alarms, func(a string) bool { return slices.Contains(s.ClockAlarms, a) })
	host, _, err := net.SplitHostPort(own.AMQPS)
	if tls := n.opts.process.tls; err == nil && tls != nil && !tls.ValidFor(host) {
		s.UncertifiedHost = host
	}
	return s
}

// trueKeys returns the keys whose value is true, in order.
func trueKeys(set map[string]bool) (keys []string) {
	for key, is := range set {
		if is {
			keys = append(keys, key)
		}
	}
	slices.Sort(keys)
	return keys
}

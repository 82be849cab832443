package config

import "github.com/oncemq/oncemq/internal/input"

// InsecureDevFlag is the flag for ServeFlags.InsecureDev. Its name is a deliberate warning.
const InsecureDevFlag = "insecure-dev"

// applyInsecureDev moves the default listeners to all interfaces if the setting is on, because a container's mapped
// ports do not reach its loopback interface.
func (vs Values) applyInsecureDev() {
	if on, _ := input.Bool(vs.Of(InsecureDevFlag).Text); !on { // Parse reports an invalid value
		return
	}
	for name, address := range map[string]string{"listen": "0.0.0.0:5672", "admin": "0.0.0.0:8161"} {
		if v := vs.Of(name); v.Origin == FromDefault {
			v.Text, v.written = address, address
		}
	}
}

// checkInsecureDev keeps a node that anyone can control out of clusters.
func (f *ServeFlags) checkInsecureDev() (faults []error) {
	if f.Insecure && f.Dev && !f.InsecureDev {
		faults = append(faults, Fault(InsecureFlag, "true", "with --dev, anyone on the network would have full access",
			"only one of the two, or --"+InsecureDevFlag+" for a throwaway node"))
	}
	for _, x := range []struct{ flag, value string }{
		{"members", f.Members}, {"peers", f.Peers}, {"join-token-file", f.JoinTokenFile},
	} {
		if f.InsecureDev && x.value != "" {
			faults = append(faults, Fault(x.flag, x.value, "--"+InsecureDevFlag+" is for a single throwaway node",
				"only one of the two"))
		}
	}
	return faults
}

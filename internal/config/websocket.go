package config

import (
	"path"
	"strings"
)

// parseWS validates the plaintext WebSocket listener, and parses origins such as
// "app.example.org,*.example.org:8443". checkTLS validates the WebSocket listener with TLS.
func (s *Serve) parseWS(origins string) (faults []error) {
	if s.ListenWS != "" {
		check := Loopback
		if s.Insecure {
			check = address
		}
		if err := check("listen-ws", s.ListenWS); err != nil {
			faults = append(faults, err)
		}
	}
	if origins == "" {
		return faults
	}
	if s.ListenWS == "" && s.ListenWSS == "" {
		faults = append(faults, Fault("ws-origin", origins, "there is no WebSocket listener",
			"use it with --listen-ws or --listen-wss"))
	}
	for origin := range strings.SplitSeq(origins, ",") {
		origin = strings.TrimSpace(origin)
		if _, err := path.Match(origin, ""); err != nil || origin == "" || strings.ContainsAny(origin, "/ @") {
			faults = append(faults, Fault("ws-origin", origins, "\""+origin+"\" isn't a host", "comma-separated "+
				"hosts, with a port unless it is the scheme's default: app.example.org,*.example.net:8443"))
			continue
		}
		s.WSOrigins = append(s.WSOrigins, origin)
	}
	return faults
}

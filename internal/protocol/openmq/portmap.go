package openmq

import (
	"fmt"
	"strconv"
	"strings"
)

// PortMapperRequest is what a client sends to a port mapper.
const PortMapperRequest = "101\n"

// Service is one line of a port mapper's answer. Clients look for the name "jms", or "ssljms" for TLS.
type Service struct {
	Name string
	TLS  bool
	Port int
}

// AppendPortMap appends a port mapper's answer. The names must not be empty or contain white space.
func AppendPortMap(dst []byte, broker string, services ...Service) []byte {
	dst = fmt.Appendf(dst, "101 %s %d\n", broker, packetVersion)
	for _, s := range services {
		transport := "tcp"
		if s.TLS {
			transport = "tls"
		}
		dst = fmt.Appendf(dst, "%s %s NORMAL %d\n", s.Name, transport, s.Port)
	}
	return append(dst, ".\n"...)
}

// ParsePortMap returns the services for JMS clients in a port mapper's complete answer.
func ParsePortMap(answer []byte) ([]Service, error) {
	first, rest, _ := strings.Cut(string(answer), "\n")
	if !strings.HasPrefix(first, "101 ") {
		return nil, malformed("the port map does not start with version 101")
	}
	var services []Service
	for line := range strings.Lines(rest) {
		if line == ".\n" {
			return services, nil
		}
		words := strings.Fields(line)
		if len(words) < 4 {
			return nil, malformed("a line of the port map has fewer than four words")
		}
		port, err := strconv.ParseUint(words[3], 10, 16)
		if err != nil {
			return nil, malformed("a line of the port map has no port")
		}
		if words[2] == "NORMAL" {
			services = append(services, Service{Name: words[0], TLS: words[1] == "tls", Port: int(port)})
		}
	}
	return nil, malformed("the port map has no last line")
}

package openmq

import "fmt"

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

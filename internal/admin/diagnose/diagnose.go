// Package diagnose explains the state of a broker: why messages wait, why they were dead-lettered, where a message is,
// and whether a node, a queue or the cluster is healthy.
//
// It reads only through an [adminapi.Source], and changes nothing. A node runs it to answer the diagnosis routes of the
// admin API. The command line runs it against a remote node, so its commands fail over in the middle of a scan, and can
// report a node that is down.
package diagnose

// Service implements [admin.Diagnoses] and [admin.Codec]. It has no state.
type Service struct{}

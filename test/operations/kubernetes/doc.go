// Package kubernetes tests the Helm chart on a real Kubernetes, under a transactional load.
//
// "make test-kubernetes" starts that Kubernetes in a sandbox and runs the tests inside it. Elsewhere they are skipped.
package kubernetes

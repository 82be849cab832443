// Package admin tests the admin API and its commands against real nodes: quotas, cluster-wide lists, dead letters, and
// whether the answers match the OpenAPI document.
package admin

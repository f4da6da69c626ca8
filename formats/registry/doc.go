// Package registry is a caching client for Confluent's schema registry API, which Redpanda,
// Karapace and Apicurio also serve. It wraps franz-go's sr package.
//
// A message starts with a zero byte and a four-byte schema id; see [Header]. Ids and versions are
// immutable, so a [Client] fetches each schema once.
package registry

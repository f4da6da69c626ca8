// Package registry defines what the formats need from a schema registry. [Client] implements it for
// Confluent's API, which Redpanda, Karapace and Apicurio also serve, and wraps franz-go's sr
// package.
//
// A message starts with the id of its schema; see formats.SchemaID. Ids and versions are immutable,
// so a [Registry] fetches each schema once.
package registry

// Package process runs keyed process functions.
package process

// Package groupagg implements hash aggregation without windows.
package groupagg

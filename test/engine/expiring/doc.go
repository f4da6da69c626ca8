// Package expiring takes the expiring tables of package objstate through random histories.
package expiring

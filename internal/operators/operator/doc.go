// Package operator defines the contracts between operators, the planner and the lanes.
package operator

//go:build !linux

package cluster

import (
	"errors"
	"os"
)

func throttle(*os.Process, float64) error { return errors.New("throttled workers need Linux") }
